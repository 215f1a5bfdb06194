# TLS connections, made with redis-cli. The certificates are generated for each run.

proc certificate {folder name args} {
    exec openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=$name -keyout $folder/$name.key -out $folder/$name.crt \
        {*}$args 2>/dev/null
}

proc certificates {} {
    set folder [tmpdir tls]
    certificate $folder ca
    foreach name {server client} {
        exec openssl req -newkey rsa:2048 -nodes -subj /CN=$name -keyout $folder/$name.key -out $folder/$name.csr 2>/dev/null
        exec openssl x509 -req -in $folder/$name.csr -CA $folder/ca.crt -CAkey $folder/ca.key -CAcreateserial -days 2 \
            -out $folder/$name.crt 2>/dev/null
    }
    return $folder
}

set folder [certificates]
set options [list tls-cert-file $folder/server.crt tls-key-file $folder/server.key tls-ca-cert-file $folder/ca.crt]

# Returns redis-cli's reply on the TLS port.
proc encrypted {folder port args} {
    exec timeout 20 redis-cli -n 9 -p $port --tls --cacert $folder/ca.crt --cert $folder/client.crt --key $folder/client.key \
        {*}$args 2>@1
}

set tls_port [port::take]
start_server [list overrides [concat [list tls-port $tls_port repl-diskless-sync-delay 0] $options] tags {tls}] {
    test "Clients with a certificate are served" {
        assert_equal PONG [encrypted $folder $tls_port ping]
        assert_equal OK [encrypted $folder $tls_port set key value]
        assert_equal value [r get key]
        assert_match "*name=tls,*port=$tls_port*" [r info server]
    }

    test "Large values arrive whole, in both directions" {
        r set big [string repeat "0123456789abcdef" 300000]
        set answer [encrypted $folder $tls_port get big]
        assert_equal [r get big] $answer
        assert_equal 4800000 [encrypted $folder $tls_port eval {return #redis.call('echo', string.rep('x', 4800000))} 0]
    }

    test "Clients without a certificate, or in plain text, are rejected" {
        assert_error {*} {exec timeout 20 redis-cli -p $tls_port --tls --cacert $folder/ca.crt ping 2>@1}
        set clear [socket 127.0.0.1 $tls_port]
        fconfigure $clear -translation binary
        puts -nonewline $clear "PING\r\n"
        flush $clear
        assert_no_match {*PONG*} [read $clear]
        close $clear
        assert_equal PONG [encrypted $folder $tls_port ping]
    }

    test "tls-auth-clients no accepts clients without a certificate" {
        r config set tls-auth-clients no
        assert_equal PONG [exec timeout 20 redis-cli -p $tls_port --tls --cacert $folder/ca.crt ping]
        r config set tls-auth-clients yes
    }

    test "A mismatched certificate and key are rejected, and the old pair stays in use" {
        assert_error {*Unable to update TLS*} {r config set tls-key-file $folder/client.key}
        assert_error {*Unable to update TLS*} {r config set tls-cert-file /no/where.crt}
        assert_equal PONG [encrypted $folder $tls_port ping]
    }

    test "Certificates that are renewed in place are used" {
        set before [exec openssl x509 -in $folder/server.crt -noout -serial]
        exec openssl x509 -req -in $folder/server.csr -CA $folder/ca.crt -CAkey $folder/ca.key -CAcreateserial -days 1 \
            -out $folder/server.new 2>/dev/null
        file rename -force $folder/server.new $folder/server.crt
        set now [exec openssl x509 -in $folder/server.crt -noout -serial]
        assert_not_equal $before $now
        wait_for_condition 100 100 {
            [catch {exec timeout 5 openssl s_client -connect 127.0.0.1:$tls_port -cert $folder/client.crt \
                        -key $folder/client.key </dev/null 2>/dev/null | openssl x509 -noout -serial} shown] == 0 && $shown eq $now
        } else { fail "the old certificate is shown" }
    }

    test "Thousands of requests at once" {
        exec timeout 60 redis-benchmark -p $tls_port --tls --cacert $folder/ca.crt --cert $folder/client.crt \
            --key $folder/client.key -n 20000 -c 100 -P 8 -t set,get -q
        assert_equal PONG [encrypted $folder $tls_port ping]
    }

    start_server [list overrides [concat {tls-replication yes} $options]] {
        test "Replication works over TLS" {
            r replicaof 127.0.0.1 $tls_port
            wait_for_sync [srv 0 client]
            r -1 set later 1
            wait_for_condition 50 100 {[r get later] eq {1}} else { fail "nothing comes" }
            assert_equal 4800000 [r strlen big]
        }

        test "MIGRATE uses TLS only with tls-cluster" {
            r replicaof no one
            r set moves there
            assert_error {IOERR*} {r migrate 127.0.0.1 $tls_port moves 9 5000}
            r config set tls-cluster yes
            assert_equal OK [r migrate 127.0.0.1 $tls_port moves 9 5000]
            assert_equal there [r -1 get moves]
        }

        test "A TLS replica does not sync with a plain-text primary" {
            set lines [count_log_lines 0]
            r replicaof 127.0.0.1 [srv -1 port]
            wait_for_log_messages 0 {"*Error condition on socket for SYNC*"} $lines 100 100
            assert_equal down [s master_link_status]
        }
    }
}

set cluster_port [port::take]
start_server [list overrides [concat [list tls-port $cluster_port tls-cluster yes cluster-enabled yes] $options] tags {tls cluster external:skip}] {
    test "With tls-cluster a cluster member is identified by its TLS port" {
        assert_match "*:$cluster_port@*myself*" [r cluster nodes]
        r config set cluster-announce-tls-port 7777
        assert_match "*:7777@*myself*" [r cluster nodes]
    }
}

test "tls-port requires certificates" {
    catch {exec timeout 5 $::server_binary --port 0 --tls-port $tls_port 2>@1} text
    assert_match {*No tls-cert-file configured!*} $text
}

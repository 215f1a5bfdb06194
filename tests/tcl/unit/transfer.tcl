start_server {tags {"transfer external:skip"}} {
    test "TRANSFER OPTIONS keeps the options of a deployment, under their own names" {
        r transfer options maxmemory port dir masterauth hash-max-ziplist-entries hash-max-listpack-entries nonsense
    } {maxmemory hash-max-listpack-entries}

    test "TRANSFER HELP names the subcommands" {
        assert_match "*HOLD*IMPORT*OPTIONS*" [r transfer help]
    }

    test "TRANSFER IMPORT keeps expired keys for as long as its connection lasts" {
        set importer [redis_client]
        $importer transfer import
        $importer set key value
        $importer pexpireat key 1
        assert_equal value [$importer get key]
        assert_equal {} [r get key]
        assert_error "ERR Another restore*" {r transfer import}
        $importer close
        wait_for_condition 500 20 {[r dbsize] == 0} else {fail "the key did not expire"}
    }

    test "TRANSFER DRAIN holds no command, and ends its connection at its limit" {
        assert_error "ERR*" {r transfer drain 1001}
        set holder [redis_client]
        assert_equal 0 [$holder transfer drain 200]
        assert_equal OK [r set key value]
        wait_for_condition 500 20 {[catch {$holder ping}]} else {fail "the connection stays open"}
        $holder close
    }

    test "TRANSFER HOLD ends at its limit" {
        assert_error "ERR*" {r transfer hold 1001}
        set holder [redis_client]
        $holder transfer hold 20
        assert_equal OK [r set key value]
        $holder close
    }
}

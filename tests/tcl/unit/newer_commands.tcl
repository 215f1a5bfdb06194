# The commands and options for strings, hashes, bitmaps, sorted sets and positions that came with Redis 8 and Valkey 9.
# Keys share a hash tag, so that the unit also runs through the proxy.

set ::wrong_type {-WRONGTYPE Operation against a key holding the wrong kind of value}
set ::syntax {-ERR syntax error}

start_server {tags {torc}} {
    foreach {encoding entries_max} {listpackex 512 hashtable 0} {
        r config set hash-max-listpack-entries $entries_max

        test "HSETEX sets values and deadlines under conditions - $encoding" {
            r del h
            assert_replies {
                {hsetex h FXX FIELDS 1 a 1}                      0
                {hsetex h XX FIELDS 1 a 1}                       0
                {exists h}                                       0
                {hsetex h NX FNX EXAT 4102444800 FIELDS 2 a 1 b 2} 1
                {object encoding h}                              $encoding
                {hsetex h NX FIELDS 1 c 3}                       0
                {hsetex h FNX FIELDS 2 c 3 a 5}                  0
                {hsetex h FXX FIELDS 2 c 3 a 5}                  0
                {hsetex h KEEPTTL FIELDS 2 a 5 c 3}              1
                {hsetex h XX FXX FIELDS 1 b 6}                   1
                {hexpiretime h FIELDS 3 a b c}                   {4102444800 -1 -1}
                {hsetex h FIELDS 1 c 7 PXAT 4102444800001}       1
                {hpexpiretime h FIELDS 1 c}                      4102444800001
                {hmget h a b c}                                  {5 6 7}
                {hsetex h EX 0 FIELDS 2 a 1 d 1}                 1
                {hlen h}                                         2
                {hsetex h PXAT 1 FIELDS 2 b 1 c 1}               1
                {exists h}                                       0
            }
        }

        test "HGETEX and HGETDEL - $encoding" {
            r del h
            r hset h a 1 b 2 c 3
            assert_replies {
                {hgetex h FIELDS 2 a x}                  {1 {}}
                {hgetex h EXAT 4102444800 FIELDS 2 a b}  {1 2}
                {hgetex h FIELDS 2 b c PERSIST}          {2 3}
                {hexpiretime h FIELDS 3 a b c}           {4102444800 -1 -1}
                {hgetex h PX 0 FIELDS 2 c c}             {3 {}}
                {hgetdel h FIELDS 3 a x a}               {1 {} {}}
                {hgetdel h FIELDS 1 b}                   2
                {exists h}                               0
                {hgetdel h FIELDS 2 a b}                 {{} {}}
                {hgetex h EX 5 FIELDS 2 a b}             {{} {}}
            }
        }

        test "HEXPIRE takes conditions behind the fields, and XX with GT or LT - $encoding" {
            r del h
            r hset h a 1 b 2
            assert_replies {
                {hexpire h 100 FIELDS 1 a NX}        1
                {hexpire h 200 FIELDS 2 a b NX}      {0 1}
                {hpersist h FIELDS 1 b}              1
                {hexpire h 50 XX LT FIELDS 2 a b}    {1 0}
                {hexpire h 500 XX GT FIELDS 2 a b}   {1 0}
                {hexpire h 500 GT LT FIELDS 1 a}     {-ERR Multiple condition flags specified}
            }
        }

        test "HSCAN NOVALUES and ZSCAN NOSCORES - $encoding" {
            r config set zset-max-listpack-entries $entries_max
            r del h z
            r hset h a 1 b 2
            r zadd z 1 a 2 b
            assert_equal {a b} [lsort [lindex [r hscan h 0 NOVALUES COUNT 1000] 1]]
            assert_equal {0 b} [r zscan z 0 COUNT 1000 NOSCORES MATCH b]
            assert_replies {{zscan z 0 NOVALUES} $::syntax {hscan h 0 NOSCORES} $::syntax}
        }
    }
    r config set hash-max-listpack-entries 512 zset-max-listpack-entries 128

    test "Errors of HSETEX, HGETEX and HGETDEL" {
        r flushall
        r set s x
        assert_replies {
            {hsetex s FIELDS 1 a 1}              $::wrong_type
            {hgetex s FIELDS 1 a}                $::wrong_type
            {hgetdel s FIELDS 1 a}               $::wrong_type
            {hsetex h FNX FXX FIELDS 1 a 1}      {-ERR Only one of FXX or FNX arguments can be specified}
            {hsetex h NX XX FIELDS 1 a 1}        $::syntax
            {hsetex h EX 1 KEEPTTL FIELDS 1 a 1} {-ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified}
            {hsetex h PERSIST FIELDS 1 a 1}      {-ERR unknown argument: PERSIST}
            {hsetex h FIELDS 2 a 1}              {-ERR wrong number of arguments}
            {hsetex h FIELDS 1 a 1 EX}           {-ERR missing expire time}
            {hsetex h EX -1 FIELDS 1 a 1}        {-ERR invalid expire time, must be >= 0}
            {hgetex h PXAT 300000000000000 FIELDS 1 a} {-ERR invalid expire time in 'hgetex' command}
            {hgetex h FIELDS 0 a}                {-ERR invalid number of fields}
            {hgetdel h FIELDS 2 a}               {-ERR The `numfields` parameter must match the number of arguments}
            {exists h}                           0
        }
    }

    test "SET, DELEX and DELIFEQ compare values and digests" {
        r flushall
        r hset h a 1
        assert_replies {
            {set k hello IFEQ x}                   {}
            {set k hello IFNE x}                   OK
            {digest k}                             9555e8555c62dcfd
            {digest nothing}                       {}
            {set k 1 IFDNE 9555e8555c62dcfd GET}   hello
            {set k 1 IFDEQ 9555E8555C62DCFD EX 99} OK
            {set k 2 IFEQ 1 KEEPTTL GET}           1
            {persist k}                            1
            {set k 3 IFDEQ 12}                     {-ERR must be exactly 16 hexadecimal characters}
            {set k 3 IFEQ 2 IFNE 1}                $::syntax
            {set k 3 NX IFEQ 2}                    $::syntax
            {set k 3 IFEQ}                         $::syntax
            {set h 3 IFEQ 2}                       $::wrong_type
            {delex k IFNE 2}                       0
            {delifeq k 3}                          0
            {delex k IF 2}                         {-ERR Invalid condition*}
            {delex k IFEQ}                         {-ERR wrong number of arguments for 'delex' command}
            {delex k IFEQ 2}                       1
            {delex k IFNE 2}                       0
            {set k 4}                              OK
            {delifeq k 4}                          1
            {delifeq h 4}                          $::wrong_type
            {delex h IFEQ 4}                       {-ERR Key should be of string type if conditions are specified}
            {delex h}                              1
            {dbsize}                               0
        }
    }

    test "MSETEX sets all keys or none" {
        r flushall
        assert_replies {
            {msetex 2 {{t}a} 1 {{t}b} 2 XX}              0
            {msetex 1 {{t}a} 1 NX EXAT 4102444800}       1
            {msetex 2 {{t}a} 1 {{t}b} 2 NX}              0
            {msetex 2 {{t}a} 3 {{t}b} 4 KEEPTTL}         1
            {expiretime {{t}a}}                          4102444800
            {expiretime {{t}b}}                          -1
            {msetex 2 {{t}a} 5 {{t}b} 6 XX}              1
            {expiretime {{t}a}}                          -1
            {msetex 4 a 1 b 2 c 3 d 4 EXAT 4102444800}   1
            {mget a b c d}                               {1 2 3 4}
            {expiretime a}                               4102444800
            {expiretime b}                               4102444800
            {msetex 0 a 1}                               {-ERR invalid numkeys value}
            {msetex 2 a 1}                               {-ERR wrong number of key-value pairs}
            {msetex 2 a 1 b 2 EX 0}                      {-ERR invalid expire time in 'msetex' command}
            {msetex 1 a 1 GET}                           $::syntax
        }
    }

    test "INCREX counts within bounds" {
        r flushall
        assert_replies {
            {increx n BYINT 5 UBOUND 2 EX 60}              {0 0}
            {exists n}                                     0
            {increx n UBOUND 2 EXAT 4102444800 ENX}        {1 1}
            {increx n UBOUND 2 EXAT 4102444900 ENX}        {2 1}
            {increx n UBOUND 2 PERSIST}                    {2 0}
            {increx n BYINT 5 UBOUND 4 SATURATE}           {4 2}
            {expiretime n}                                 4102444800
            {increx n BYINT -9 LBOUND 0 SATURATE PERSIST}  {0 -4}
            {expiretime n}                                 -1
            {increx n BYINT 9223372036854775807}           {9223372036854775807 9223372036854775807}
            {increx n}                                     {9223372036854775807 0}
            {increx n UBOUND -5 SATURATE}                  {-ERR applied increment would overflow}
            {increx n BYINT -1 PXAT 1}                     {9223372036854775806 -1}
            {exists n}                                     0
            {increx f BYFLOAT 0.5}                         {0.5 0.5}
            {increx f BYFLOAT 2 UBOUND 1.25 SATURATE}      {1.25 0.75}
            {increx f}                                     {-ERR value is not an integer or out of range}
            {increx f BYFLOAT inf}                         {-ERR BYFLOAT increment cannot be Infinity}
            {increx n ENX}                                 {-ERR ENX flag requires an expiration}
            {increx n LBOUND 5 UBOUND 1}                   {-ERR LBOUND can't be greater than UBOUND}
            {increx n BYINT 1 BYINT 1}                     $::syntax
        }
    }

    test "XX tells a missing key from a missing member" {
        r flushall
        assert_replies {{sismember s a XX} -1 {zrange z 0 -1 XX} {} {increx n XX} {0 0} {dbsize} 0}
    }

    test "CONFIG INFO describes each kind of option" {
        assert_replies {
            {config info MAXMEMORY}      {{name maxmemory type numeric flags {} range {0 18446744073709551615}}}
            {config info dbfilename}     {{name dbfilename type string flags protected}}
            {config info save}           {{name save type special flags multi-arg}}
            {config info sanitize-dump*} {{name sanitize-dump-payload type enum flags {} values {no yes clients}}}
            {config info slave-lazy*}    {{name slave-lazy-flush type bool flags alias alias replica-lazy-flush}}
            {config info debug-context}  {{name debug-context type string flags hidden}}
            {config info debug-contex?}  {}
        }
    }

    test "BITOP DIFF, DIFF1, ANDOR and ONE, over several blocks and different lengths" {
        r flushall
        r set {{t}x} [string repeat \x0f 9000]
        r set {{t}y} [string repeat \x33 9001]
        r set {{t}z} [string repeat \x55 8999]
        foreach {op most before_last last} {diff \x08 \x0c \x00  diff1 \x70 \x30 \x33  andor \x07 \x03 \x00  one \x68 \x3c \x33} {
            assert_equal 9001 [r bitop $op {{t}d} {{t}x} {{t}y} {{t}z}]
            assert_equal [string repeat $most 8999]$before_last$last [r get {{t}d}] $op
        }
        assert_error "ERR BITOP ANDOR must be called with at least two source keys." {r bitop andor {{t}d} {{t}x}}
    }

    test "BITCOUNT without an end" {
        r set k foobar
        assert_replies {{bitcount k 1} 22 {bitcount k -1} 4 {bitcount k 6} 0 {bitcount k x} {-ERR value is not an integer*}}
    }

    test "AGGREGATE COUNT sums the weights" {
        r flushall
        r zadd {{t}z} 5 a 6 b
        r sadd {{t}s} a c
        assert_replies {
            {zunion 2 {{t}z} {{t}s} AGGREGATE COUNT WITHSCORES}             {b 1 c 1 a 2}
            {zinter 2 {{t}z} {{t}s} WEIGHTS 2 3 AGGREGATE COUNT WITHSCORES} {a 5}
            {zunionstore {{t}d} 2 {{t}z} {{t}s} AGGREGATE COUNT}            3
            {zscore {{t}d} a}                                               2
        }
    }

    test "BYPOLYGON finds what is inside, and measures from the centroid" {
        r flushall
        r geoadd {{t}g} 1 1 p 1.1 1.5 q 10 10 far 2.9 0.1 r 2.9 2.9 corner
        assert_replies {
            {geosearch {{t}g} BYPOLYGON 3 0 0 3 0 1 3 ASC WITHDIST}        {{p 37082.5565} {q 61360.0633} {r 200949.1863}}
            {geosearchstore {{t}d} {{t}g} BYPOLYGON 4 -179 -85 179 -85 179 85 -179 85} 5
            {geosearch {{t}g} BYPOLYGON 2 0 0 3 0}                         {-ERR GEOSEARCH BYPOLYGON must have at least 3 vertices}
            {geosearch {{t}g} BYPOLYGON 3 0 0 3 0 1 89}                    {-ERR invalid longitude,latitude pair*}
            {geosearch {{t}g} FROMMEMBER p BYPOLYGON 3 0 0 3 0 1 3}        $::syntax
        }
        assert_equal {corner p r} [lsort [r geosearch {{t}g} BYPOLYGON 5 0 0 3 0 3 3.5 1.5 0.5 0 3]]
    }

    test "Key flags of the comparisons" {
        assert_replies {
            {command getkeysandflags set k v IFEQ x}   {{k {RW update}}}
            {command getkeysandflags delex k}          {{k {RM delete}}}
            {command getkeysandflags delex k IFNE x}   {{k {RW delete}}}
            {command getkeys msetex 2 a 1 b 2 EX 5}    {a b}
        }
    }
}

start_server {tags {torc external:skip}} {
    test "Newer writes are propagated as commands that Redis 7.4, Redis 8 and Valkey all have" {
        r geoadd g 1 1 p
        r zadd z 5 a
        set stream [attach_to_replication_stream]
        r hsetex h FNX EXAT 4102444800 FIELDS 2 a 1 b 2
        r hsetex h KEEPTTL FIELDS 2 a 3 c 4
        r hgetex h PERSIST FIELDS 2 a c
        r hexpireat h 4102444900 XX GT FIELDS 2 a b
        r hgetdel h FIELDS 2 a x
        r set k 1 IFNE 2 GET
        r set k 2 IFEQ 5
        r increx k EXAT 4102444800
        r msetex 2 k 3 j 4 KEEPTTL
        r bitop diff d k j
        r delex k IFEQ 3
        r delifeq j 4
        r zunionstore d 1 z AGGREGATE COUNT
        r geosearchstore e g BYPOLYGON 3 0 0 3 0 1 3
        assert_replication_stream $stream {
            {multi} {select *} {hset h a 1 b 2} {hpexpireat h 4102444800000 FIELDS 2 a b} {exec}
            {multi} {hset h a 3 c 4} {hpexpireat h 4102444800000 FIELDS 1 a} {exec}
            {hpersist h FIELDS 1 a}
            {hpexpireat h 4102444900000 GT FIELDS 1 b}
            {hdel h a}
            {set k 1}
            {set k 2 PXAT 4102444800000}
            {multi} {set k 3 PXAT 4102444800000} {set j 4} {exec}
            {set d ?}
            {del k}
            {del j}
            {multi} {del d} {zadd d 1 a} {exec}
            {zadd e 3377822707026402 p}
        }
        close_replication_stream $stream
    }

    # The messages that commands cause, as "channel message" without the underscores and the database.
    proc messages_of {classes commands} {
        r config set notify-keyspace-events $classes
        set rd [redis_deferring_client]
        psubscribe $rd {*key*}
        foreach command $commands { r {*}$command }
        set messages {}
        foreach message [pending_pmessages $rd] {
            lappend messages "[regsub {^__(\w+)@\d+__} [lindex $message 2] {\1}] [lindex $message 3]"
        }
        $rd close
        r config set notify-keyspace-events ""
        return $messages
    }

    test "Events of overwritten values and changed types" {
        r flushall
        r hset h a 1
        r sadd s a
        assert_equal {{keyevent:overwritten k} {keyevent:overwritten h} {keyevent:type_changed h} {keyevent:overwritten s}} \
            [messages_of Eoc {{set k 1} {incr k} {set k 2} {rename k h} {sunionstore s s}}]
        assert_equal {{keyevent:set h}} [messages_of EA {{set h 1}}]
    }

    test "Events of the newer commands" {
        r flushall
        assert_equal {hset hexpire hpersist hdel del set expire incrby persist del} [lmap message [messages_of KA {
            {hsetex k EX 100 FIELDS 1 a 1} {hgetex k PERSIST FIELDS 1 a} {hgetdel k FIELDS 1 a}
            {msetex 1 k 1 EX 100} {increx k PERSIST} {delex k IFEQ 2}
        }] { lindex $message 1 }]
    }

    test "Events name the fields of a hash" {
        r flushall
        assert_equal [list {subkeyspace:h hset|1:a,3:b,c} {subkeyevent:hset 1:h|1:a,3:b,c} "subkeyspaceitem:h\na hset" \
            "subkeyspaceitem:h\nb,c hset" {subkeyspaceevent:hset|h 1:a,3:b,c}] [messages_of hSTIV {{hset h a 1 b,c 2}}]
        assert_equal {{subkeyspace:h hincrby|1:a} {subkeyspace:h hexpire|1:a} {subkeyspace:h hdel|1:a}} \
            [messages_of AS {{hincrby h a 1} {hexpire h 100 FIELDS 2 a x} {hdel h x a} {set k 1}}]
        assert_equal {} [messages_of gS {{hset h a 1}}]
    }

    test "Expired fields are named too" {
        r flushall
        r config set notify-keyspace-events hT
        set rd [redis_deferring_client]
        psubscribe $rd {*hexpired}
        r hsetex h PX 1 FIELDS 1 a 1
        assert_equal {1:h|1:a} [lindex [$rd read] 3]
        $rd close
        r config set notify-keyspace-events ""
    }
}

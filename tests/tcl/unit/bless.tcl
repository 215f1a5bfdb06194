start_server {tags {bless}} {
    test {A blessing outlasts new values, and ends with the key} {
        assert_error {ERR no such key} {r bless set k no-evict}
        r rpush k a
        assert_error {ERR syntax error} {r bless set k other}
        assert_equal {1 0} [list [r bless set k no-evict] [r bless set k no-evict]]
        r set k 1 ex 1000
        r restore k 0 [r dump k] replace
        r restore plain 0 [r dump k]
        assert_equal {NO-EVICT {}} [list [r bless get k] [r bless get plain]]
        assert_equal k [lindex [r bless scan 0 no-evict] 1]
        assert_match {BLESS <subcommand>*} [lindex [r bless help] 0]
        r del k
        r set k 1
        r bless clear k no-evict
    } 0
}

start_server {tags {bless external:skip}} {
    test {Only a snapshot with a blessed key has version 16} {
        r set k 1
        lmap verb {set clear} {
            r bless $verb k no-evict
            r save
            exec head -c 9 [lindex [r config get dir] 1]/dump.rdb
        }
    } {REDIS0016 REDIS0010}

    test {Blessed keys may exceed maxmemory by a quarter} {
        r setrange k 4000000 x
        r bless set k no-evict
        r config set maxmemory-policy allkeys-lru maxmemory [expr {[s used_memory] * 9 / 10}]
        r setrange k 0 y
        r config set maxmemory [expr {[s used_memory] * 7 / 10}]
        assert_error OOM* {r setrange k 0 z}
        r config set maxmemory 0
        s blessed_keys
    } 1 {cold:measures}
}

# What Redis 8.8 does differently from Redis 7.2 in older commands. Redis 8.8 passes the first block too.

start_server {tags {since:8.8}} {
    test "BITCOUNT and BITPOS check their range before the key" {
        r del bits
        foreach prepare {{del bits} {sadd bits a} {set bits a}} {
            r {*}$prepare
            assert_replies {
                {bitcount bits 0 end}         {-ERR value is not an integer or out of range}
                {bitcount bits -1 -2 nibble}  {-ERR syntax error}
                {bitcount bits 0 1 bit more}  {-ERR syntax error}
                {bitpos bits 1 start}         {-ERR value is not an integer or out of range}
                {bitpos bits 1 0 1 nibble}    {-ERR syntax error}
            }
        }
    }

    test "HEXPIRE says what is wrong with its arguments" {
        assert_replies {
            {hexpire h 9 FIELD 1 a}             {-ERR unknown argument: FIELD}
            {hexpire h 9 FIELDS 1 a b}          {-ERR unknown argument: b}
            {hexpire h 9 FIELDS 2 a}            {-ERR wrong number of arguments}
            {hexpire h 9 FIELDS 1 a FIELDS 1 b} {-ERR FIELDS keyword specified multiple times}
            {hexpire h 9 NX FIELDS 1}           {-ERR FIELDS requires at least numfields and one field argument}
            {hexpire h 9 NX NX NX}              {-ERR missing FIELDS argument}
            {hexpire h 9 GT FIELDS 1 a LT}      {-ERR Multiple condition flags specified}
        }
    }

    test "A value that arrives expired is not stored, and counts as expired" {
        r set k 1
        set payload [r dump k]
        foreach write [list {set k 2 pxat 5} {increx k byint 1 exat 5} [list restore k 5 $payload absttl replace]] {
            r flushall
            r set k 1
            set before [s expired_keys]
            r multi
            r {*}$write
            r {*}$write
            r exec
            assert_equal [list 0 [expr {$before + 2}]] [list [r dbsize] [s expired_keys]] [lindex $write 0]
        }
    }

    test "Replicas get the deletion of a value that arrives expired" {
        r mset a 1 b 1
        r config set lazyfree-lazy-expire yes
        set stream [attach_to_replication_stream]
        assert_equal 1 [r set a 2 exat 5 get]
        r set a 2 exat 5
        r increx b byint 1 exat 5
        assert_replication_stream $stream {{select *} {del a} {unlink b}}
        close_replication_stream $stream
        r config set lazyfree-lazy-expire no
    } OK {needs:repl}

    test "RESTORE takes zero for no checksum, and still checks the value" {
        r set k value
        set payload [string range [r dump k] 0 end-8][string repeat \0 8]
        r restore k 0 $payload replace
        assert_error {ERR Bad data format*} {r restore k 0 [string replace $payload 1 1 \x3f] replace}
        r get k
    } value

    test "Replicas get a payload without a checksum with one" {
        r set k value
        set payload [r dump k]
        set stream [attach_to_replication_stream]
        r restore k 0 [string range $payload 0 end-8][string repeat \0 8] replace
        next_replicated_write $stream
        assert_equal $payload [lindex [next_replicated_write $stream] 3]
        close_replication_stream $stream
    } {} {needs:repl torc}

    test "XREADGROUP counts as one change, however many entries it delivers" {
        foreach id {1 2 3} { r xadd events $id f v }
        r xgroup create events g 0
        r xgroup createconsumer events g c
        set before [s rdb_changes_since_last_save]
        r xreadgroup group g c streams events >
        expr {[s rdb_changes_since_last_save] - $before}
    } 1

    test "SORT takes the tiniest numbers, but none that rounds to zero" {
        r rpush tiny 1 3e-320 0
        assert_equal {0 3e-320 1} [r sort tiny]
        r rpush tiny 3e-420
        assert_error "ERR One or more scores can't be converted into double" {r sort tiny}
    }

    test "No integer is shared, and XREAD's error names +" {
        r set k 7
        assert_error "ERR Unbalanced 'xread' list of streams: * an ID, '+', or '$' must be specified." {r xread streams a b 0}
        r object refcount k
    } 1
}

start_server {tags {torc external:skip} overrides {redis-version 7.2.6}} {
    test "A server that announces Redis 7.2 keeps that version's behaviour" {
        r set k 7
        assert_equal 2147483647 [r object refcount k]
        assert_error "ERR Unbalanced 'xread' list of streams: * an ID or '$' must be specified." {r xread streams a b 0}
        set stream [attach_to_replication_stream]
        r set k 8 pxat 5
        assert_replication_stream $stream {{select *} {set k 8 pxat 5} {del k}}
        close_replication_stream $stream
    }
}

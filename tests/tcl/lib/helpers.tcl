# What test files ask about a server, and the data that they fill it with.

# ---- INFO

# A field's value in a text of INFO, "" if it is not there.
proc info_field {text name} {
    set at [string first "\n$name:" "\n$text"]
    if {$at < 0} { return "" }
    set start [expr {$at + [string length $name] + 1}]
    set end [string first "\n" $text $start]
    if {$end < 0} { set end [string length $text] }
    return [string trimright [string range $text $start [expr {$end - 1}]] "\r"]
}

proc getInfoProperty {text name} { info_field $text $name }

# s ?level? field
proc s {args} {
    lassign [server::level_of $args] level rest
    info_field [r $level info all] [lindex $rest 0]
}

proc status {client field} { info_field [{*}$client info all] $field }

# The per-command lines of INFO. The name may be a regular expression: config\\|set.
proc stat_line {client section prefix name} {
    set text [{*}$client info $section]
    if {[regexp -line "^${prefix}_$name:(\[^\r\n]*)" $text -> value]} { return $value }
    return ""
}

proc cmdrstat {name client} { stat_line $client commandstats cmdstat $name }
proc errorrstat {name client} { stat_line $client errorstats errorstat $name }
proc latencyrstat_percentiles {name client} { stat_line $client latencystats latency_percentiles_usec $name }

# A field of CLIENT LIST or CLIENT INFO's line: client_line_field $line name
proc client_line_field {line name} {
    foreach pair [split [string trim $line]] {
        if {[string match "$name=*" $pair]} { return [string range $pair [string length $name]+1 end] }
    }
    return ""
}

proc memory_usage {key} { r memory usage $key samples 0 }

# ---- CONFIG

proc config_set {name value {options {}}} {
    if {"mayfail" in $options} { catch { r config set $name $value }; return }
    r config set $name $value
}

# Sets an option, and returns its previous value.
proc config_get_set {name value} { try { lindex [r config get $name] end } finally { config_set $name $value } }

# ---- digests

proc debug_digest {{level 0}} { r $level debug digest }
proc debug_digest_value {key {level 0}} { r $level debug digest-value $key }

# ---- background work

proc wait_for_field {client field value {tries 600} {pause_ms 50}} {
    wait_for_condition $tries $pause_ms { [status $client $field] eq $value } else {
        fail "$field stays [status $client $field], expected $value"
    }
}

proc waitForBgsave {client} { wait_for_field $client rdb_bgsave_in_progress 0 }
proc waitForBgrewriteaof {client} { wait_for_field $client aof_rewrite_in_progress 0 }
proc wait_done_loading {client} {
    wait_for_condition 600 50 { ![catch { {*}$client ping } answer] || ![string match "*LOADING*" $answer] } else {
        fail "the data does not finish loading"
    }
}
proc wait_lazyfree_done {client} { wait_for_field $client lazyfree_pending_objects 0 }
proc wait_for_sync {client {tries 200} {pause_ms 50}} { wait_for_field $client master_link_status up $tries $pause_ms }

proc wait_replica_online {client {number 0} {tries 600} {pause_ms 50}} {
    wait_for_condition $tries $pause_ms { [string match "*state=online*" [status $client slave$number]] } else {
        fail "replica $number does not come online"
    }
}

proc wait_for_ofs_sync {first second} {
    wait_for_condition 200 50 { [status $first master_repl_offset] eq [status $second master_repl_offset] } else {
        fail "the replica does not reach its primary's offset"
    }
}

# The process that a server forked. Torc forks none.
proc get_child_pid {level} {
    set pid [srv $level pid]
    if {[catch { exec pgrep -P $pid } children]} { fail "process $pid has no child" }
    return [lindex $children 0]
}

# The file that the server appends to now: the last one that the AOF's manifest calls an increment.
proc get_last_incr_aof_path {client} {
    set folder [file join [lindex [{*}$client config get dir] 1] [lindex [{*}$client config get appenddirname] 1]]
    set last ""
    foreach line [server::log_lines [file join $folder [lindex [{*}$client config get appendfilename] 1].manifest]] {
        if {[regexp {^file (\S+) seq \d+ type i} $line -> name]} { set last [file join $folder $name] }
    }
    return $last
}

# ---- lists

# Sorts the elements by random weights.
proc lshuffle {elements} {
    set weighted [lmap element $elements { list [expr {rand()}] $element }]
    lmap pair [lsort -real -index 0 $weighted] { lindex $pair 1 }
}

# Drops every element that equals the value from a list variable.
proc lremove {variable value} {
    uplevel 1 [list set $variable [lsearch -all -inline -not -exact [uplevel 1 [list set $variable]] $value]]
}

# Takes the first element out of a list variable.
proc lpop {variable} {
    uplevel 1 [list set $variable [lassign [uplevel 1 [list set $variable]] head]]
    return $head
}

# Orders {score member} pairs as a sorted set does.
proc zlistAlikeSort {a b} {
    lassign $a score_a member_a
    lassign $b score_b member_b
    if {$score_a != $score_b} { return [expr {$score_a > $score_b ? 1 : -1}] }
    return [string compare $member_a $member_b]
}

# ---- chance; --seed makes it repeat

proc randomInt {limit} { expr {int(rand() * $limit)} }
proc randomSignedInt {limit} { expr {[randomInt $limit] * ([randomInt 2] ? 1 : -1)} }
# low <= answer < high, and low where the range is empty
proc randomRange {low high} { expr {$low + [randomInt [expr {$high - $low}]]} }

# Runs one of several bodies.
proc randpath {args} { uplevel 1 [lindex $args [randomInt [llength $args]]] }

# The characters of each kind of random string: the bytes that match its pattern.
set ::alphabets [apply {patterns {
    for {set code 0} {$code < 256} {incr code} { append bytes [format %c $code] }
    dict map {kind pattern} $patterns { regexp -all -inline $pattern $bytes }
}} {binary . alpha {(?!\\)[0-z]} simplealpha {[0-9A-Za-z]} compr {[0-4]}}]

proc randstring {shortest longest {kind binary}} {
    set alphabet [dict get $::alphabets $kind]
    set sizes [lrepeat [randomRange $shortest [incr longest]] [llength $alphabet]]
    join [lmap size $sizes { lindex $alphabet [expr {int(rand() * $size)}] }] ""
}

# A value near a power of two, in magnitude or in length, because encodings change there. Small ones repeat often.
proc randomValue {} {
    set nearby [randomRange -1 2]
    if {[randomInt 2]} { return [expr {(-1) ** [randomInt 2] * 2 ** [randomInt 65] + $nearby}] }
    set length [expr {2 ** [randomInt 9] + $nearby}]
    randstring $length $length [lindex {simplealpha binary} [randomInt 2]]
}

# A name that is almost surely new, so that writing it takes more memory.
proc randomKey {} { return key:[randstring 8 40 simplealpha] }

# The nearest double, as the server would print a sum of few decimals.
proc roundFloat {value} { format "%.10g" $value }

# How far drawn values are from an even distribution: the sum of (seen - expected)^2 / expected.
proc chi_square_value {values} {
    set seen [dict create]
    foreach value $values { dict incr seen $value }
    set expected [expr {double([llength $values]) / [dict size $seen]}]
    set sum 0.0
    dict for {value count} $seen { set sum [expr {$sum + ($count - $expected) ** 2 / $expected}] }
    return $sum
}

# ---- data

# count keys prefix:0 … each with size bytes, pipelined. Everything is written before anything is read, a slice at a time.
proc populate {count {prefix key:} {size 3} {level 0} {expires 0}} {
    set client [redis_deferring_client $level]
    set value [string repeat A $size]
    for {set from 0} {$from < $count} {incr from 1000} {
        set to [expr {min($count, $from + 1000)}]
        for {set i $from} {$i < $to} {incr i} {
            if {$expires > 0} { $client setex $prefix$i $expires $value } else { $client set $prefix$i $value }
        }
        for {set i $from} {$i < $to} {incr i} { $client read }
    }
    $client close
}

# Sends that many random writes, which fill, shrink and combine keys of five types. A key's name contains its type, so no write can
# fail, even beside other writers. Options: usetag keeps all keys in one slot; useexpire lets some expire within two seconds.
proc createComplexDataset {client operations {options {}}} {
    set writes {
        string {{set KEY VALUE} {append KEY VALUE} {del KEY}}
        list   {{rpush KEY VALUE VALUE} {lpush KEY VALUE} {lpop KEY} {rpoplpush KEY KEY}}
        hash   {{hset KEY NUMBER VALUE VALUE VALUE} {hsetnx KEY NUMBER NUMBER} {hdel KEY NUMBER}}
        set    {{sadd KEY NUMBER NUMBER} {sadd KEY VALUE} {spop KEY} {sunionstore KEY KEY KEY}}
        zset   {{zadd KEY NUMBER VALUE NUMBER VALUE} {zincrby KEY 0.1 NUMBER} {zpopmin KEY} {zunionstore KEY 2 KEY KEY}}
    }
    set prefix [expr {"usetag" in $options ? "{t}mixed" : "mixed"}]
    set keys_per_type [expr {1 + min($operations / 25, 1000)}]
    for {set i 0} {$i < $operations} {incr i} {
        set type [lindex [dict keys $writes] [expr {$i % [dict size $writes]}]]
        set forms [dict get $writes $type]
        if {"useexpire" in $options} { lappend forms {pexpire KEY MILLISECONDS} }
        {*}$client {*}[lmap word [lindex $forms [randomInt [llength $forms]]] {
            switch -- $word {
                KEY { string cat $prefix : $type : [randomInt $keys_per_type] }
                VALUE { randomValue }
                NUMBER { randomInt 10 }
                MILLISECONDS { randomRange 1 2000 }
                default { set word }
            }
        }]
    }
}

# All data as text that is equal for equal data. Each key has a line: database, name, type and contents. Tests of the public suite
# expect a comma after each element of a collection, and none after a string.
proc csvdump {client} {
    set readers {
        string {list [{*}$client get $key]}
        list   {{*}$client lrange $key 0 -1}
        hash   {lsort -stride 2 [{*}$client hgetall $key]}
        set    {lsort [{*}$client smembers $key]}
        zset   {{*}$client zrange $key 0 -1 withscores}
        stream {{*}$client xrange $key - +}
    }
    set selected [client_line_field [{*}$client client info] db]
    set text ""
    foreach {- db} [regexp -all -inline -line {^db(\d+):} [{*}$client info keyspace]] {
        {*}$client select $db
        foreach key [lsort [{*}$client keys *]] {
            set type [{*}$client type $key]
            if {$type eq "none"} continue ;# it has expired meanwhile
            set cells [list $db $key $type {*}[eval [dict get $readers $type]]]
            append text [join [lmap cell $cells { quoted $cell }] ,] [expr {$type eq "string" ? "" : ","}] \n
        }
    }
    {*}$client select $selected
    return $text
}

proc quoted {bytes} {
    set out "\""
    foreach c [split $bytes ""] {
        scan $c %c code
        if {$code < 32 || $code > 126 || $c in {"\"" "\\"}} { append out [format {\x%02x} $code] } else { append out $c }
    }
    return $out\"
}

# ---- pub/sub: each sends one command for all channels and answers the counts of the confirmations

proc channel_command {client word channels} {
    $client $word {*}$channels
    set counts {}
    set expected [expr {[llength $channels] ? [llength $channels] : -1}]
    # without a channel all are left, one confirmation each; the last one counts none of this kind
    while {$expected != 0} {
        set message [$client read]
        assert_equal $word [lindex $message 0]
        lappend counts [lindex $message 2]
        incr expected -1
        if {$expected < 0 && ([lindex $message 2] == 0 || [lindex $message 1] eq "")} { break }
    }
    return $counts
}

proc subscribe {client channels} { channel_command $client subscribe $channels }
proc psubscribe {client patterns} { channel_command $client psubscribe $patterns }
proc ssubscribe {client channels} { channel_command $client ssubscribe $channels }
proc unsubscribe {client {channels {}}} { channel_command $client unsubscribe $channels }
proc punsubscribe {client {patterns {}}} { channel_command $client punsubscribe $patterns }
proc sunsubscribe {client {channels {}}} { channel_command $client sunsubscribe $channels }

# Returns the pattern messages that are on their way to a subscriber. Through a proxy, shards can overtake each other, and PUBLISH
# passes only one shard. So SPUBLISH marks the end, with tags that are on three different shards.
proc pending_pmessages {client} {
    set messages {}
    foreach mark {{{a}end} {{b}end} {{c}end}} {
        $client ssubscribe $mark
        while {[lindex [set push [$client read]] 0] ne "ssubscribe"} { lappend messages $push }
        r spublish $mark now
        while {[lindex [set push [$client read]] 0] ne "smessage"} { lappend messages $push }
        $client sunsubscribe $mark
        while {[lindex [set push [$client read]] 0] ne "sunsubscribe"} { lappend messages $push }
    }
    return $messages
}

# ---- the stream that a replica would read

# One command in RESP from a channel, as a list.
proc read_command {fd head} {
    set words {}
    for {set i [string range $head 1 end]} {$i > 0} {incr i -1} {
        gets $fd size
        set size [string range [string trim $size] 1 end]
        lappend words [read $fd $size]
        read $fd 2
    }
    # names come in the letters that the client used
    lset words 0 [string tolower [lindex $words 0]]
    return $words
}

# Returns a channel on which the server's writes from now on arrive. An ordinary client does the handshake, with its time limit.
proc attach_to_replication_stream {{level 0}} {
    set replica [redis_client_by_addr [srv $level host] [srv $level port]]
    $replica readraw 1
    # Empty lines keep the connection alive until the snapshot is ready.
    for {set header [$replica sync]} {$header eq ""} {set header [$replica read]} {}
    assert_match {$[0-9]*} $header "the reply to SYNC"
    $replica rawread [scan $header {$%d}]
    $replica channel
}

# The next command of the stream as a list; {} if none comes within five seconds.
proc read_from_replication_stream {fd} {
    set resp::ready($fd) waiting
    if {[chan pending input $fd] == 0} {
        fileevent $fd readable [list set resp::ready($fd) data]
        set timer [after 5000 [list set resp::ready($fd) timeout]]
        vwait resp::ready($fd)
        after cancel $timer
        fileevent $fd readable {}
        set state $resp::ready($fd)
        unset resp::ready($fd)
        if {$state eq "timeout"} { return {} }
    }
    if {[gets $fd head] < 0} { return {} }
    set head [string trim $head]
    if {$head eq ""} { return [read_from_replication_stream $fd] }
    if {[string index $head 0] ne "*"} { error "the stream holds '$head'" }
    read_command $fd $head
}

# Each command must match the glob pattern at its position.
proc assert_commands_match {source patterns seen} {
    if {0 in [lmap pattern $patterns words $seen { string match $pattern $words }]} {
        fail "$source holds\n    [join $seen "\n    "]\nexpected\n    [join $patterns "\n    "]"
    }
}

# A heartbeat can come at any time.
proc next_replicated_write {fd} {
    set words [read_from_replication_stream $fd]
    expr {[lindex $words 0] in {ping replconf} ? [next_replicated_write $fd] : $words}
}

proc assert_replication_stream {fd patterns} {
    assert_commands_match "the stream" $patterns [lmap _ $patterns { next_replicated_write $fd }]
}

proc close_replication_stream {fd} { close $fd }

# The commands of an append-only file without a preamble, held against patterns as above.
proc assert_aof_content {path patterns} {
    set fd [open $path]
    fconfigure $fd -translation binary
    set seen {}
    while {[gets $fd head] >= 0} {
        set head [string trim $head]
        if {[string index $head 0] eq "*"} { lappend seen [read_command $fd $head] }
    }
    close $fd
    assert_commands_match "the file" $patterns $seen
}

# ---- programs beside the server

# redis-cli on a level's server; redis_cli -s PATH … and other flags may lead.
proc redis_cli {args} { exec redis-cli {*}$args }

proc rediscli_exec {level args} {
    redis_cli -h [srv $level host] -p [srv $level port] {*}$args
}

proc run_solo {name body} { uplevel 1 $body }

# ---- tables of commands and replies

# Commands with what they must answer, one pair each, on the innermost server:
#
#   assert_replies {
#       {set k v}      OK
#       {incr k}       {-ERR value is not an integer or out of range}
#       {get k}        ~v*
#   }
#
# -WORD… is an error with this text, ~ a glob pattern, anything else is meant literally. The commands are substituted by
# Tcl in the caller's scope, word by word.
proc assert_replies {pairs {client r}} {
    foreach {command expected} $pairs {
        set words [uplevel 1 [list subst $command]]
        set expected [uplevel 1 [list subst $expected]]
        set failed [catch { {*}$client {*}$words } answer]
        if {[regexp {^-[A-Z]} $expected]} {
            if {!$failed} { fail "$words answered '[testing::short $answer]', expected the error '[string range $expected 1 end]'" }
            if {$answer ne [string range $expected 1 end] && ![string match [string range $expected 1 end] $answer]} {
                fail "$words: the error is '[testing::short $answer]', expected '[string range $expected 1 end]'"
            }
        } elseif {$failed} {
            fail "$words: error '[testing::short $answer]', expected '$expected'"
        } elseif {[string index $expected 0] eq "~"} {
            if {![string match [string range $expected 1 end] $answer]} {
                fail "$words answered '[testing::short $answer]', expected something like '[string range $expected 1 end]'"
            }
        } elseif {$answer ne $expected} {
            fail "$words answered '[testing::short $answer]', expected '$expected'"
        }
    }
}

# The lines that a client gets back for bytes sent as they are; count lines are awaited.
proc raw_lines {bytes count} {
    set client [redis [srv host] [srv port] 1 $::tls]
    $client readraw 1
    $client write $bytes
    $client flush
    set lines {}
    for {set i 0} {$i < $count} {incr i} {
        if {[catch { $client read } line]} { lappend lines EOF; break }
        lappend lines $line
    }
    catch { $client close }
    return $lines
}

# Clients that wait, each with one of these commands, in this order.
proc waiting_clients {args} {
    set clients {}
    foreach command $args {
        set rd [redis_deferring_client]
        set before [s blocked_clients]
        $rd {*}$command
        wait_for_blocked_clients_count [expr {$before + 1}]
        lappend clients $rd
    }
    return $clients
}

# A file's bytes as they are.
proc bytes_of {path} {
    set in [open $path rb]
    set bytes [read $in]
    close $in
    return $bytes
}

proc write_bytes {path bytes} {
    set out [open $path wb]
    puts -nonewline $out $bytes
    close $out
}

# JSON documents: replies, errors and limits. tests/search/test_json.py has the rest.

# As assert_replies, but nothing is substituted, and an error is a pattern behind an exclamation mark.
proc assert_json {pairs} {
    foreach {command expected} $pairs {
        if {[catch {r {*}$command} answer]} {
            if {![string match $expected !$answer]} { fail "$command: error '$answer', expected '$expected'" }
        } elseif {$answer ne $expected} {
            fail "$command answered '$answer', expected '$expected'"
        }
    }
}

start_server {tags {json}} {
    test {JSON text is read strictly, and printed in one form} {
        foreach {text printed} {
            { [ 1.0, 1.50, -0, 1E2, 1e16, 0.00001, 1.5e-6, 1e-999 ] } {[1.0,1.5,-0.0,100.0,1e16,0.00001,1.5e-6,0.0]}
            {[-9223372036854775808,18446744073709551615,18446744073709551616]}
            {[-9223372036854775808,18446744073709551615,1.8446744073709552e19]}
            {"\u0041\/\u000a\u001F\""} {"A/\n\u001f\""}
            {{"a":1,"b":2,"a":[3]}} {{"a":[3],"b":2}}
        } {
            r json.set d $ $text
            assert_equal $printed [r json.get d]
        }
        assert_json {
            {json.set d $ {}}           {!EOF while parsing a value at line 1 column 0}
            {json.set d $ "[1,\n]"}     {!trailing comma at line 2 column 1}
            {json.set d $ 01}           {!invalid number*}
            {json.set d $ 1e999}        {!number out of range*}
            {json.set d $ {"\udc00"}}   {!lone leading surrogate*}
            {json.set d $ {1 2}}        {!trailing characters*}
            {json.get d indent > newline | space _} {{|>"a":_[|>>3|>],|>"b":_2|}}
            {json.set d $ {[0.123456,3]} fpha fp16} OK
            {json.get d}                {[0.1235,3.0]}
            {json.set d $ {[1e9]} fpha fp16} {!value out of range for F16*}
            {json.set d $ 1 format bson} {!ERR FORMAT BSON is not supported}
        }
    }

    test {a long literal list is not scanned for each element} {
        set members {2,1.5,"b",null,true,[1],9007199254740993}
        r json.set d $ [format {[%s"c",false,[1.0],9007199254740992,%s]} [string repeat 0, 5000] $members]
        set path [format {$[?@ in [[2],"b",9007199254740993,%s[1],true,2.0,"a",null,1.5]]} [string repeat 7, 5000]]
        assert_equal "\[$members\]" [r json.get d $path]
    }

    test {a long list of the document is not scanned for each element} {
        r json.set d $ [format {{"o":{"a":[%s2],"ids":[%s2]}}} [string repeat 0, 9000] [string repeat 7, 9000]]
        foreach path {{$.o.a[?@ in $.o.ids]} {$.o.a[?@ in $.o.ids[*]]} {$[?@.a anyof @.ids].a[-1]}} {
            assert_equal {[2]} [r json.get d $path]
        }
    }

    test {operators and functions in paths} {
        r json.set d $ {{"n":[3,1,2],"a":[{"s":"ab","t":[1]},{"s":"b","t":[]}],"o":{"x":7},"p":{"y":1},"p~":5}}
        foreach {path result} {
            {$.n[?@ in [1,2.0]]} {[1,2]}                {$.n[?!(@ nin $.a[0].t)]} {[1]}
            {$.n[?@ * 2 > avg($.n) + 1]} {[3,2]}        {$.a[?@.t == [1]].s} {["ab"]}
            {$.a[?@.t subsetof [2]].s} {["b"]}          {$.a[?@.t anyof $.n && @.s size 2].s} {["ab"]}
            {$.a[?@.t empty true].s} {["b"]}            {$.a[?match(@.s, "a|b")].s} {["b"]}
            {$.a[?@.s.search("a")].s} {["ab"]}          {$[?@~ noneof ["y"] && @ == {'x':7}].x} {[7]}
            {($.o.x + 1) / 2 - 7 % 4} {[1.0]}           {$.o.x * 9223372036854775807} {[6.456360425798343e19]}
            {o.x / 0} {[]}                              {abs(floor(-$.o.x / 2))} {[4]}
            {concat($.a[0].s, "c").length()} {[3]}      {$.n.append($..s)} {[3,1,2,["ab","b"]]}
            {$.n[0,1].stddev()} {[1.0]}                 {$.keys().index(-2)} {["p"]}
            {count($..s) + $.n.last()} {[4]}            {-$.o.x} {[-7]}
            {$.o~} {["x"]}                              {$.p~} {[5]}
        } { assert_json [list [list json.get d $path] $result] }
        assert_json {
            {json.set d {$.o.x + 1} 1}          {!ERR computed*}
            {json.del d {$.n[?!lenth(@)]}}      {!ERR the path has an unknown function*}
            {json.get d {$.n[?(@ > 1) + 1]}}    {!*a condition is used as a value}
            {json.del d {$.n[?@ % 2 == 1]}}     2
            {json.mset d $.no.x 1 d $.n[0] 4}   {}
            {json.resp d n.first()}             4
        }
        assert_error "*too much work*" {r json.get d "$.o.x[string repeat { + 1} 2000]"}
        assert_error "*nested too deeply" {r json.get d [string repeat abs( 2000]}
    }

    test "Large computed objects are equal in any order of their members" {
        set members {}
        for {set i 0} {$i < 200} {incr i} { lappend members "\"k$i\":$i" }
        set objects [lmap last {{"x":1} {"x":2} {"y":1}} { format {{%s,%s}} $last [join [lreverse $members] ,] }]
        r json.set computed $ [format {[{%s,"x":1},%s]} [join $members ,] [join $objects ,]]
        lmap i {1 2 3} { r json.get computed [format {count($[?(append(1, $[0,0]) == append(2, $[0,%d]))])} $i] }
    } [list {[4]} {[0]} {[0]}]

    test {both kinds of path, and filters} {
        r json.set d $ {{"a":[{"n":1,"s":"ab"},{"n":2.0,"s":"Cd"},{"n":3}],"n":2,"x \"y":true}}
        assert_json {
            {json.get d $..n}                           {[2,1,2.0,3]}
            {json.get d ..n}                            2
            {json.get d a[-1].n}                        3
            {json.get d $.a[2,0,7].n}                   {[3,1]}
            {json.get d $.a[::2].*}                     {[1,"ab",3]}
            {json.get d {$["x \"y",'n']}}               {[true,2]}
            {json.get d $.a[?(@.n==$.n)].s}             {["Cd"]}
            {json.get d {$.a[?(@.n>2 || @.s && @.n<=1)].n}} {[1,3]}
            {json.get d {$.a[?(@.s != "ab")].n}}        {[2.0,3]}
            {json.get d {$.a[?(@.s =~ "(?i)^c")].n}}    {[2.0]}
            {json.get d n $.none n}                     {{"n":[2],"$.none":[]}}
            {json.get d none}                           {!ERR Path does not exist}
            {json.get d $.a[}                           {!Error occurred at position 4*}
            {json.mget d none n}                        {2 {}}
            {json.type d $.*}                           {array integer boolean}
            {json.objkeys d a[0]}                       {n s}
            {json.objlen d $.a[*]}                      {2 2 1}
            {json.strlen d n}                           {!WRONGTYPE wrong type of path value - expected string}
            {json.arrlen d $.*}                         {3 {} {}}
            {json.arrindex d a {{"s":"Cd","n":2.0}}}    1
            {json.resp d a[2]}                          {\{ n 3}
            {json.debug memory d n}                     1
        }
        assert_match *MEMORY* [r json.debug help]
    }

    test {values are set, merged and deleted} {
        r flushall
        assert_json {
            {json.set d $.a 1}              {!ERR new objects must be created at the root}
            {json.set d $ 1 xx}             {}
            {json.mset d $ 1 e $ {[1]}}     OK
            {expire d 1000}                 1
            {json.set d $ {{"a":{"a":1}}}}  OK
            {persist d}                     1
            {json.set d $.a 2 nx}           {}
            {json.set d $.x.y 2}            {}
            {json.set d $..x 2}             {!Err wrong static path}
            {json.mset d $.b 1 e $[1] 2}    {!ERR array index out of range}
            {json.merge d $ {{"c":{"n":null},"a":{"z":5},"d":7}}} OK
            {json.get d}                    {{"a":{"a":1,"z":5},"c":{},"d":7}}
            {json.del d $..a}               1
            {json.clear d $.*}              1
            {json.get d}                    {{"d":0,"c":{}}}
            {json.forget d $.*}             2
            {exists d}                      0
            {set d x}                       OK
            {json.set d $ 1}                {!Existing key has wrong Redis type}
        }
    }

    foreach {form padding} {flat 1 large 5000} {
        test "a $form document is changed at all matches, or at none" {
            r del d
            r json.set d $ {{"max":9223372036854775807,"n":2,"t":true,"s":"a","a":[[],[1]]}}
            r json.set d $.padding "\"[string repeat x $padding]\""
            assert_json {
                {json.numincrby d $.* 1}        {!ERR numeric overflow}
                {json.numincrby d $['n','t','n'] 1} {[3,null,4]}
                {json.numpowby d n 3}           64
                {json.nummultby d n 0.5}        32.0
                {json.toggle d t}               false
                {json.toggle d $.t}             1
                {json.strappend d s {"\n"}}     2
                {json.arrinsert d $.a[*] 1 0}   {!ERR index out of bounds}
                {json.arrappend d $.a[*] 2 3}   {2 3}
                {json.arrinsert d a -1 null}    3
                {json.arrpop d $.a[*] 0}        {2 {} 1}
                {json.arrpop d a first}         {!Couldn't parse as integer}
                {json.arrtrim d a 1 9}          2
                {json.arrpop d n}               {!ERR Path does not exist or not an array}
                {json.toggle none $}            {!*key that doesn't exist}
                {json.get d s a}                {{"s":"a\n","a":[null,[2,3]]}}
            }
        }
    }

    test {depth, size and work are limited} {
        set deepest [string repeat \[ 127][string repeat \] 127]
        r json.set d $ $deepest
        assert_error {recursion limit exceeded*} {r json.set d $ "\[$deepest\]"}
        assert_error {ERR recursion limit exceeded} {r json.arrappend d $ $deepest}
        assert_equal {} [r json.set d {$[0]} $deepest]
        assert_error {*nested too deeply} {r json.get d [string repeat .a 257]}
        assert_error {*too much work*} {r json.del d {$..*..*..*..*..*}}
        assert_equal $deepest [r json.get d]
        r json.set d $ "\[[string repeat 0, 9000]0\]"
        assert_error {*larger than 256 MiB} {r json.set d {$[*]} "\"[string repeat x 30000]\""}
        r json.set d $ "\[\"[string repeat a 60]!\"\]"
        assert_error {*too much work*} {r json.get d {$[?(@=~"^(a+)+(?>$)")]}}
        r json.set d $ "\[\"[string repeat a 18]!\"\]"
        assert_error {*too much work*} {r json.get d [format {$[?(@=~"^(a+)+(?>$)%s")]} [string repeat () 1500]]}
        r json.set d $ "\[\"[string repeat "[string repeat a 99] " 1000]\"\]"
        assert_equal string [r json.type d {$[?(@=~"[a-z]{99} $")]}]
        assert_error {*too much work*} {r json.get d {$[?(@=~"[a-z]{20000}")]}}
    }

    test {An invalid regular expression is an error} {
        r json.set d $ {["("]}
        assert_error {ERR invalid regular expression: *} {r json.get d {$[?(@=~"(")]}}
        assert_error {ERR invalid regular expression} {r json.del d {$[?(@=~@)]}}
    }

    test {Ranges that ignore case count as work once} {
        set range "\[\xc4\x80-\xf4\x8f\xbf\xbf\]"
        r json.set d $ "\[[string repeat {"a",} 100]\"\xc4\x81\"\]"
        assert_equal string [r json.type d [format {$[?(@=~"(?i)(?=.)%s")]} $range]]
        assert_error {*too much work*} {r json.get d [format {$[?(@=~"(?i)(?=.)%s")]} [string repeat $range 200]]}
    }

    test {JSON.MERGE counts its patch as work for each match} {
        r json.set d $ "\[[string repeat {{},} 1000]{}\]"
        assert_error {*too much work*} {r json.merge d {$[*]} "{\"[string repeat a 40000]\":null}"}
        r json.merge d {$[*]} {{"a":1}}
    } OK
}

start_server {overrides {appendonly yes}} {
    test "integers from 2^63 keep their digits, also in a replay" {
        r json.set d $ {{"a":9223372036854775809,"b":1}}
        assert_equal {[9]} [r json.get d {floor($.a) % 10}]
        assert_equal {[9223372036854775810]} [r json.get d {$.a + 1}]
        assert_equal 9223372036854775809 [r json.resp d a]
        r copy d e
        r json.numincrby d a 2
        r json.numincrby e $.* 2
        r debug loadaof
        assert_equal {{"a":9223372036854775811,"b":1}} [r json.get d]
        assert_equal {{"a":9223372036854775811,"b":3}} [r json.get e]
    }

    test "an exact increment journals its targets, or the document if that is shorter" {
        set big 9223372036854775809
        set pad [string repeat x 100000]
        set odd [string map "BIG $big PAD $pad" {{"a\"\\\n\u0000":{"n":BIG},"":[0,{"n":1.5}],"c":{"n":"s"},"n":2,"pad":"PAD"}}]
        set wide "{\"n\":$big,\"$pad\":\[[join [lrepeat 100 {{"n":1}}] ,]\]}"
        foreach {text path bytes_max} [list $odd {$..n} 1000 $odd {$[?(@.n > 5)]["n","n"]} 1000 $wide {$..n} 110000 $big {$} 1000] {
            r json.set d $ $text
            set before [s aof_current_size]
            r json.numincrby d $path 2
            set expected [r json.get d]
            r debug loadaof
            assert_lessthan [expr {[s aof_current_size] - $before}] $bytes_max
            assert_equal $expected [r json.get d]
        }
    } {} {torc}
}

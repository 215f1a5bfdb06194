# Vector sets: replies and errors. tests/vectorset has recall, replicas and Redis's format.

start_server {tags {vectorset}} {
    test {elements of a vector set are added, replaced and removed} {
        r flushall
        assert_replies {
            {vadd v values 2 3 0 a setattr text} 1
            {vadd v values 2 0 1 b cas ef 10}    1
            {vadd v values 2 -2 0 a}    0
            {vemb v a}                  {~-2 0}
            {vgetattr v a}              text
            {vinfo v}                   {~quant-type int8 hnsw-m 16 vector-dim 2 projection-input-dim 0 size 2 max-level * attributes-count 1 *}
            {vlinks v a withscores}     {~*b 0.5*}
            {vsetattr v a {}}           1
            {vgetattr v a}              {}
            {vsetattr v c text}         0
            {vismember v a}             1
            {vcard v}                   2
            {vdim v}                    2
            {type v}                    vectorset
            {copy v w{v}}               1
            {vrem v a}                  1
            {vrem v a}                  0
            {vrem v b}                  1
            {exists v}                  0
            {vdim v}                    {-ERR key does not exist}
            {vsim v ele a}              {}
            {vsim w{v} ele b}           {b a}
        }
    }

    test {VADD refuses what does not fit the set} {
        r flushall
        assert_replies {
            {vadd v values 2 1 0 a}             1
            {vadd v values 1 1 a}               {-ERR Vector dimension mismatch - got 1 but set has 2}
            {vadd v values 2 1 0 a bin}         {-ERR asked quantization mismatch with existing vector set}
            {vadd v values 2 1 0 a m 8}         {-ERR asked M value mismatch with existing vector set}
            {vadd v values 2 1 0 a m 3}         {-ERR invalid M}
            {vadd v values 2 1 0 a ef}          {-ERR invalid option after element}
            {vadd v values 2 1 nan a}           {-ERR invalid vector specification}
            {vadd v values 9 1 0 a}             {-ERR invalid vector specification}
            {vadd v fp32 abc a}                 {-ERR invalid vector specification}
            {vadd v reduce 1 values 2 1 0 a}    {-ERR cannot add projection to existing set without projection}
            {vadd p reduce 1 values 4 1 2 3 4 a} 1
            {vemb p a}                          5
            {vsim p values 2 1 1}               {-ERR Input dimension mismatch for projection - got 2 but projection expects 4}
        }
        assert_error {*exceed 64 MB*} {r vadd large reduce 5000 fp32 [string repeat abcd 5000] a}
        r set s text
        foreach command {{vadd s values 1 1 a} {vsim s ele a} {vrem s a} {vemb s a} {vrange s - +} {vinfo s}} {
            assert_error WRONGTYPE* {r {*}$command}
        }
    }

    test {VSIM orders by similarity, and then by name} {
        foreach quantization {noquant q8 bin} {
            r del v
            foreach {name vector} {d {-1 -1 -1 -1} c {1 1 -1 -1} b {-1 -1 1 1} a {1 1 1 1}} {
                r vadd v values 4 {*}$vector $name $quantization setattr of-$name
            }
            assert_replies {
                {vsim v ele a withscores}                       {a 1 b 0.5 c 0.5 d 0}
                {vsim v values 4 2 2 2 2 count 2 withattribs}   {a of-a b of-b}
                {vsim v ele d epsilon 0.5 truth nothread}       {d b c}
                {vsim v ele z}              {-ERR element not found in set}
                {vsim v ele a count 0}      {-ERR invalid COUNT}
                {vsim v ele a epsilon 0}    {-ERR invalid EPSILON}
                {vsim v ele a fast}         {-ERR syntax error in VSIM command}
            }
        }
    }

    test {names of a vector set in ranges and at random} {
        assert_replies {
            {vrange v - +}          {a b c d}
            {vrange v (a \[c}      {b c}
            {vrange v \[b + 2}     {b c}
            {vrange v \[c (b}      {}
            {vrange v a +}          {-ERR invalid start range format}
            {vrandmember v}         {~?}
            {vrandmember none -2}   {}
        }
        assert_equal {a b c d} [lsort [r vrandmember v 9]]
        assert_equal 3 [llength [lsort -unique [r vrandmember v 3]]]
        assert_equal {a b c d} [lsort -unique [r vrandmember v -500]]
    }

    test {filters select by attributes} {
        r del v
        r vadd v values 1 1 a setattr {{"n": 1, "s": "it's red", "tags": ["x", 2], "ok": true, "z": null}}
        r vadd v values 1 1 b setattr {{"n": 8, "s": "12", "tags": [], "ok": false, "z": {}}}
        r vadd v values 1 1 c setattr {not JSON}
        r vadd v values 1 1 d
        foreach {filter names} {
            {.n > 1}                        b
            {.n + 2 * 3 == 7}               a
            {(.n + 2) % 7 - 1 - 1 == 1}     {a b}
            {2 ** 3 ** 2 / .n == 64}        b
            {.n * -1 <= -8e0}               b
            {.ok or .n == 8 and 0}          a
            {!.ok && .s == 12}              b
            {.ok == true}                   a
            {.s == 'it\'s red'}             a
            {"red" in .s}                   a
            {2 in .tags}                    a
            {not (.n in [1, "x"])}          b
            {.z == null}                    a
            {.n or .absent}                 {}
        } {
            assert_equal [list $filter $names] [list $filter [r vsim v ele a filter $filter]]
        }
        foreach filter [list {} {.n >} {(1} {1 2} {'a} {[1 2]} . [string repeat ( 200]1[string repeat ) 200]] {
            assert_error {ERR syntax error in FILTER*} {r vsim v ele a filter $filter}
        }
        assert_error {*at most 65536 bytes*} {r vsim v ele a filter [string repeat 1+ 40000]1}
    }

    test {VLOAD links a stored element to the neighbours that exist} {
        r del v
        assert_replies {
            {vload v 1 2 4 {} a {} xy 0 0 0 b}                  OK
            {vload v 1 2 4 {} b {} xz 0 1 0 a 0 a 0 b 1 a}      OK
            {vlinks v a}    b
            {vlinks v b}    {{} a}
        }
        foreach words {{1 2 4 {} a {} xy 0 0} {1 3 4 {} c {} xyz 0 0} {1 2 4 {} c {} x 0 0} {1 2 4 {} c {} xy 0 17} {1 2 4 {} c {} xy 0 0 1 a}} {
            assert_error {*stored element is invalid*} {r vload v {*}$words}
        }
    }
}

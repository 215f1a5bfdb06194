# FT.AGGREGATE, FT.CURSOR and FT.HYBRID over real indexes. tests/unit/search has the pipeline's own cases.

proc aggregate_rows {args} { lrange [r ft.aggregate {*}$args] 1 end }

proc hybrid_rows {args} {
    dict get [r ft.hybrid shop {*}$args params 2 v [binary format r2 {0 0}]] results
}

start_server {tags {search torc}} {
    r ft.create shop prefix 1 item: schema name text brand tag sortable price numeric place geo \
        v vector flat 6 type float32 dim 2 distance_metric l2
    foreach {id name brand price x} {3 {red hat} Acme 10 1  1 {red shoe} Acme 30.50 3  2 {blue shoe} Bolt 20 0} {
        r hset item:$id name $name brand $brand price $price place 0,$id note n$id v [binary format r2 [list $x 0]]
    }

    test {FT.AGGREGATE loads, computes, filters and sorts} {
        assert_equal {{__key item:1 cost 30.5 note n1 twice 61} {__key item:2 cost 20 note n2 twice 40}} \
            [aggregate_rows shop * load 5 @__key @price as cost note apply {@cost * 2} as twice \
                filter {@twice > 20} sortby 2 @twice desc]
        assert_equal {{place 0,1 km 111}} \
            [aggregate_rows shop * apply {floor(geodistance(@place, 0, 0) / 1000)} as km limit 0 1]
        assert_equal 2 [r ft.aggregate shop shoe limit 0 0]
    }

    test {GROUPBY uses a sortable field's normalised value, unless it is loaded} {
        assert_equal {2 {brand acme sum 40.5} {brand bolt sum 20}} \
            [r ft.aggregate shop * groupby 1 @brand reduce sum 1 @price as sum]
        assert_equal {{brand Acme} {brand Bolt}} [aggregate_rows shop * load 1 @brand groupby 1 @brand]
    }

    test {FT.AGGREGATE sees scores, matched terms and distances} {
        set score [lindex [r ft.search shop hat withscores nocontent] 2]
        assert_equal [list [list __score [format %.12g $score]]] [aggregate_rows shop hat addscores]
        assert_equal {{t blue} {t hat}} [aggregate_rows shop hat|blue verbatim limit 0 5 apply matched_terms() as t]
        assert_equal {{n 2 far 1}} [aggregate_rows shop {*=>[KNN 2 @v $v AS d]} groupby 0 reduce count 0 as n \
            reduce max 1 @d as far params 2 v [binary format r2 {0 0}] dialect 2]
    }

    test {FT.AGGREGATE over JSON} {
        r ft.create people on json prefix 1 person: schema {$.age} as age numeric
        r json.set person:1 $ {{"age":30,"pets":["cat","dog"]}}
        assert_equal {{pet cat age 30 next 31}} [aggregate_rows people * load 3 {$.pets[*]} as pet apply @age+1 as next]
        assert_equal [list [list pet {["cat","dog"]}]] [aggregate_rows people * load 3 {$.pets[*]} as pet dialect 3]
        assert_equal [list [list $ [r json.get person:1]]] [aggregate_rows people * load *]
    }

    test {An error in any row is the whole reply} {
        r hset item:9 name bare
        assert_error {Could not find the value*for price} {r ft.aggregate shop * apply @price+1}
        assert_equal 3 [lindex [r ft.aggregate shop * filter exists(@price) apply @price+1] 0]
        r del item:9
    }

    test {FT.HYBRID fuses by rank or by score} {
        assert_equal {{__key item:3 __score 1.5} {__key item:2 __score 1}} \
            [hybrid_rows search hat vsim @v {$v} knn 2 k 2 combine rrf 2 constant 0]
        assert_equal {{near 0.5 all 1 note n3} {near 0.1 all 0.2 note n1}} \
            [hybrid_rows search hat vsim @v {$v} filter @brand:{acme} yield_score_as near \
                combine linear 6 alpha 0 beta 2 yield_score_as all load 1 @note]
        assert_equal {{brand acme n 1} {brand bolt n 1}} \
            [hybrid_rows search blue vsim @v [binary format r2 {0 0}] range 2 radius 1.5 filter 1 red \
                groupby 1 @brand reduce count 0 as n]
    }

    test {A cursor belongs to its user, and can be closed} {
        set id [lindex [r ft.aggregate shop * withcursor count 1] 1]
        r acl setuser other on nopass ~* +@all
        r auth other any
        assert_error {Cursor not found*} {r ft.cursor read shop $id}
        r auth default any
        assert_error {Bad value for COUNT*} {r ft.cursor read shop $id count x}
        assert_equal OK [r ft.cursor del shop $id]
        assert_error {Cursor does not exist} {r ft.cursor del shop $id}
        assert_match *READ* [r ft.cursor help]
    }

    test {Aggregations run in transactions and scripts} {
        r multi
        r ft.aggregate shop hat load 1 @note withcursor
        assert_equal {{{1 {note n3}} 0}} [r exec]
        set long [string repeat x 40000]
        r hset item:3 long $long
        assert_equal [list 1 [list long $long]] [r eval {return redis.call('ft.aggregate', 'shop', 'hat', 'load', 1, 'long')} 0]
    }

    test {A cursor gives every row once, whatever is written meanwhile, in either protocol} {
        lassign [r ft.aggregate shop * load 1 @note withcursor count 1] page id
        assert_equal {3 {note n1}} $page
        r ft.dropindex shop dd
        r hello 3
        lassign [r ft.cursor read shop $id count 5] page id
        r hello 2
        assert_equal {{note n2} {note n3}} [lmap row [dict get $page results] {dict get $row extra_attributes}]
        assert_equal 0 $id
    }
}

# The commands that define search indexes, aliases, synonyms and dictionaries.

proc index_field {index name} { dict get [r ft.info $index] $name }

proc indexed_documents {index} {
    wait_for_condition 500 10 { ![index_field $index indexing] } else { fail "the index is still being built" }
    index_field $index num_docs
}

proc add_documents {prefix count} {
    r eval {for i = 1, ARGV[2] do redis.call('hset', ARGV[1] .. i, 'n', i) end} 0 $prefix $count
}

start_server {tags {search}} {
    test "FT.INFO shows a definition in RediSearch's layout" {
        r ft.create i prefix 2 a b filter {@n>1} language German score 0.5 score_field s stopwords 3 The a the nooffsets schema \
            t text weight 2 nostem sortable  g as tags tag separator | casesensitive sortable  n numeric noindex \
            v vector hnsw 8 type float16 dim 2 distance_metric ip m 4
        assert_equal {index_name i index_options {NOOFFSETS NOHL} index_definition} [lrange [r ft.info i] 0 4]
        assert_equal {key_type HASH prefixes {a b} filter @n>1 default_language german default_score 0.5 score_field s indexes_all false} \
            [index_field i index_definition]
        assert_equal [list {identifier t attribute t type TEXT WEIGHT 2 SORTABLE NOSTEM} \
            {identifier g attribute tags type TAG SEPARATOR | CASESENSITIVE SORTABLE UNF} {identifier n attribute n type NUMERIC NOINDEX} \
            {identifier v attribute v type VECTOR algorithm HNSW data_type FLOAT16 dim 2 distance_metric IP M 4 ef_construction 200}] \
            [index_field i attributes]
        assert_equal {a the} [index_field i stopwords_list]
        r hello 3
        set attribute [lindex [index_field i attributes] 0]
        r hello 2
        dict get $attribute flags
    } {SORTABLE NOSTEM}

    test "A field may be named like an option or a type" {
        r ft.create names schema a text weight numeric sortable tag tag separator text sortable text as nostem text as geo
        r ft.alter names schema add sortable tag
        lmap attribute [index_field names attributes] {lindex $attribute 3}
    } {a weight tag separator nostem as sortable}

    test "A bad definition is refused with its reason" {
        foreach {arguments error} {
            {on hash nohl}                          {No schema found}
            {on hash schema}                        {Fields arguments are missing}
            {on list schema a tag}                  {Invalid rule type: list}
            {quick schema a tag}                    {Unknown argument `quick`}
            {prefix 9 a schema a tag}               {Bad arguments for PREFIX: Expected an argument*}
            {prefix 99999 a schema a tag}           {*outside acceptable bounds (0 to 1024)}
            {language klingon schema a tag}         {Invalid language}
            {score 2 schema a tag}                  {Invalid score}
            {filter ( schema a tag}                 {*yntax error*}
            {schema a tag a text}                   {Duplicate field in schema - a}
            {schema a tag b}                        {Field `b` does not have a type}
            {schema a blob}                         {Invalid field type for field `a`}
            {schema a tag separator ab}             {Tag separator must be a single character*}
            {schema a text phonetic dm:xx}          {Matcher Format*}
            {schema a vector svs-vamana 0}          {Missing mandatory parameter*SVS-VAMANA*}
            {schema a vector flat 2 dim 2}          {Missing mandatory parameter*TYPE*}
            {schema a vector flat 2 dim 0}          {*`dim`: Value is outside*}
            {schema a vector flat 2 m 4}            {Bad arguments for algorithm FLAT: m}
            {on json schema $[ as a tag}            {Invalid JSONPath*}
        } {
            assert_error $error {r ft.create bad {*}$arguments}
        }
        assert_error {Schema is limited to*} {r ft.create bad schema [string repeat a 1100000] tag}
        r ft._list
    } {i names}

    test "Errors have the texts that libraries match" {
        assert_replies {
            {ft.create i schema a tag}          {-Index already exists}
            {ft.dropindex none}                 {-Unknown Index name}
            {ft.info none}                      {-Unknown index name}
            {ft.alter none schema add a tag}    {-Unknown index name}
            {ft.alter i schema add t tag}       {-Duplicate field in schema - t}
            {ft.dropindex i now}                {-Unknown argument}
        }
    }

    test "An alias stands for its index, and goes with it" {
        assert_replies {
            {ft.aliasadd live i}            OK
            {ft.aliasadd live names}        {-Alias already exists}
            {ft.aliasadd names i}           {-Alias conflicts with an existing index name}
            {ft.aliasadd other live}        {-Unknown index name (or name is an alias itself)}
            {ft.aliasdel i}                 {-Alias does not exist}
            {ft.aliasupdate live names}     OK
            {ft.aliasupdate other i}        OK
            {ft.aliasdel other}             OK
            {ft.dropindex live}             OK
            {ft._list}                      i
            {ft.aliasdel live}              {-Alias does not exist}
        }
    }

    test "Synonyms and dictionaries are sets" {
        assert_replies {
            {ft.synupdate i 1 Sofa couch}                   OK
            {ft.synupdate i 2 sofa bed}                     OK
            {ft.syndump i}                                  {bed 2 couch 1 sofa {1 2}}
            {ft.dictadd d c a c}                            2
            {ft.dictadd d d b a}                            2
            {ft.dictdel d a x c}                            2
            {ft.dictdel d b}                                1
            {ft.dictdump d}                                 d
            {ft.dictdump none}                              {}
        }
    }

    test "A flush drops the indexes of its databases" {
        r select 1
        r ft.create i schema n numeric
        r select 9
        r flushdb
        assert_equal {} [r ft._list]
        r select 1
        assert_equal i [r ft._list]
        r flushall
        assert_equal {{} {}} [list [r ft._list] [r ft.dictdump d]]
        r select 9
    }

    test "After SWAPDB an index has the keys that its database has now" {
        r ft.create i prefix 1 a: schema n numeric
        r select 1
        add_documents a: 3
        r select 9
        r swapdb 1 9
        indexed_documents i
    } 3

    test "FT.ALTER applies to existing documents" {
        r hset a:1 m word
        r ft.alter i schema add m numeric
        list [indexed_documents i] [dict get [index_field i {Index Errors}] {last indexing error key}]
    } {2 a:1}

    foreach {options command left} {
        {} {ft.dropindex i} 2001   {} {ft.dropindex i dd} 1   {} {ft.drop i} 1   {} {ft.drop i keepdocs} 2001
        {temporary 1000} {ft.dropindex i} 1
    } {
        test "'$command' leaves $left keys of an index that is being built ($options)" {
            r flushall
            add_documents a: 2000
            add_documents b: 1
            r ft.create i prefix 1 a: {*}$options schema n numeric
            assert_equal [list OK $left {}] [list [r {*}$command] [r dbsize] [r ft._list]]
        }
    }

    test "Inside MULTI, DD deletes all documents at once" {
        add_documents a: 500
        r multi
        r ft.create i prefix 1 a: schema n numeric
        r ft.dropindex i dd
        r dbsize
        r exec
    } {OK OK 1}

    test "A user changes only indexes whose keys are all its own" {
        r acl setuser tenant on nopass +@all ~a:* %R~b:* ~c:
        r ft.create other prefix 2 a: c: schema n numeric
        r ft.aliasadd theirs other
        r hset c:1 n secret
        r auth tenant any
        r ft.create own prefix 1 a:x schema n numeric
        r ft.create readable prefix 1 b: schema n numeric
        foreach command {
            {ft.create all schema n numeric} {ft.create brief prefix 1 b: temporary 1 schema n numeric} {ft.dropindex readable dd}
            {ft.drop readable} {ft.dropindex other} {ft.alter other schema add m tag} {ft.synupdate other 1 a}
            {ft.aliasupdate theirs own} {ft.aliasdel theirs}
        } {
            assert_error NOPERM* {r {*}$command}
        }
        assert_no_match *secret* [r ft.info other]
        r ft.dropindex own dd
        r ft.dropindex readable
        r auth default any
        assert_match *secret* [r ft.info other]
        r dbsize
    } 2

    test "FT.CONFIG has other names for the search options" {
        assert_replies {
            {ft.config set timeout 1234}    OK
            {config get search-timeout}     {search-timeout 1234}
            {ft.config get TIMEOUT}         {{TIMEOUT 1234}}
            {ft.config help timeout}        {{TIMEOUT Description {The option search-timeout} Value 1234}}
            {ft.config get none}            {}
            {ft.config set none 1}          {-Invalid option}
        }
        assert_error * {r ft.config set default_dialect 9}
        assert_error * {r ft.config set minstemlen 2}
    }
}

start_server {tags {search repl external:skip} overrides {loadmodule {/opt/lib/redisearch.so MAXSEARCHRESULTS 77}}} {
    test "The arguments of the search module set its options" {
        r config get search-max-search-results
    } {search-max-search-results 77}

    foreach family {ft _ft} {
        test "The replicated forms of $family can be repeated" {
            set version [s search_definitions_version]
            foreach command {
                {_createifnx i schema a tag} {_alterifnx i schema add b as c tag} {_aliasaddifnx x i} {_aliasdelifx x} {_dropifx i}
                {_createifnx i schema a tag} {synupdate i 1 a} {dictadd d a} {dictdel d a} {_dropindexifx i _FORCEKEEPDOCS}
            } {
                r {*}"$family.$command"
                r {*}"$family.$command"
                assert_equal [incr version] [s search_definitions_version] $command
            }
        }
    }

    test "_FT.SYNC takes only a newer catalog, and _FT.PURGE keeps the index" {
        set index "\n9I1:i0:0:19:1:i6:SCHEMA1:a3:TAG"
        r _ft.sync reset
        r _ft.sync 2
        r _ft.sync 1$index
        assert_equal {} [r ft._list]
        assert_error *invalid* {r _ft.sync 99${index}x}
        r _ft.sync 99$index
        r _ft.aliasupdate x i
        r hset k a 1
        r _ft.purge x
        assert_equal {0 i} [list [r dbsize] [r ft._list]]
        r _ft.sync 100
        r ft._list
    } {}
}

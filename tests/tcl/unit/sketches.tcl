# Bloom and cuckoo filters, count-min sketches, top-k and t-digests: replies and errors. tests/sketches has the rest.

start_server {tags {sketches}} {
    test {a Bloom filter grows, or is full} {
        r flushall
        assert_replies {
            {bf.reserve b 0.0001 2 expansion 3} OK
            {bf.reserve b 0.1 2}        {-ERR item exists}
            {bf.madd b x y x z}         {1 1 0 1}
            {bf.add b z}                0
            {bf.mexists b x z w}        {1 1 0}
            {bf.exists none x}          0
            {bf.card b}                 3
            {bf.card none}              0
            {bf.info b}                 {Capacity 8 Size 192 {Number of filters} 2 {Number of items inserted} 3 {Expansion rate} 3}
            {bf.info b filters}         2
            {bf.info b colour}          {-Invalid information value}
            {bf.debug b}                {~size:3 {bytes:8 bits:64 hashes:15 hashwidth:64 capacity:2 size:2 ratio:5e-05} *}
            {type b}                    MBbloom--
            {bf.insert f capacity 1 nonscaling items x} 1
            {bf.add f y}                {-ERR non scaling filter is full}
            {bf.add f x}                0
        }
    }

    test {a cuckoo filter counts, deletes, grows and shrinks} {
        r flushall
        assert_replies {
            {cf.reserve c 64 bucketsize 1} OK
            {cf.insert c items x x x}   {1 1 1}
            {cf.addnx c x}              0
            {cf.insertnx c items x y}   {0 1}
            {cf.count c x}              3
            {cf.debug c}                {bktsize:1 buckets:64 items:4 deletes:0 filters:2 max_iterations:20 expansion:1}
            {cf.del c x}                1
            {cf.del c z}                0
            {cf.compact c}              OK
            {cf.info c}                 {~Size 120 {Number of buckets} 64 {Number of filters} 1 {Number of items inserted} 3 *}
            {cf.mexists c x y z}        {1 1 0}
            {cf.exists none x}          0
            {cf.del none x}             {-Not found}
            {cf.reserve f 2 bucketsize 1 expansion 0} OK
            {cf.insert f items x y z}   {~1 * -1}
            {cf.add f x}                {-Filter is full}
        }
    }

    foreach family {bf cf} {
        test "$family.scandump and $family.loadchunk copy a filter" {
            r flushall
            r $family.insert old capacity 4 items a b c d e f g h
            set iterator 0
            while {[set iterator [lindex [set reply [r $family.scandump old $iterator]] 0]]} {
                r $family.loadchunk new {*}$reply
            }
            assert_equal [r dump old] [r dump new]
        }
    }

    test {count-min sketches count and merge} {
        r flushall
        assert_replies {
            {cms.initbydim a 200 7}     OK
            {cms.initbyprob b 0.01 0.01} OK
            {cms.initbydim narrow 2 7}  OK
            {cms.incrby a x 5 y 1 x 2}  {5 1 7}
            {cms.incrby a x 1 y -1}     {-CMS: Number cannot be negative}
            {cms.incrby b x 1}          1
            {cms.merge b 2 a b weights 2 -1} OK
            {cms.merge b 1 a weights -1} {-CMS: MERGE overflow}
            {cms.merge b 1 a weights 1000000000} {-CMS: MERGE overflow}
            {cms.merge b 1 narrow}      {-CMS: width/depth is not equal}
            {cms.merge b 1 none}        {-CMS: key does not exist}
            {cms.query b x y z}         {13 2 0}
            {cms.info b}                {width 200 depth 7 count 15}
            {cms.loadchunk narrow 57 [string repeat a 56]} OK
            {cms.query narrow x}        1633771873
        }
    }

    test {top-k lists the most frequent items} {
        r flushall
        assert_replies {
            {topk.reserve t 2 100 4 0.9} OK
            {topk.add t x y y}          {{} {} {}}
            {topk.incrby t z 5}         x
            {topk.list t withcount}     {z 5 y 2}
            {topk.query t x y}          {0 1}
            {topk.count t x z w}        {1 5 0}
            {topk.info t}               {k 2 width 100 depth 4 decay 0.9}
            {topk.add none x}           {-TopK: key does not exist}
        }
        r topk.loadchunk t 3201 [string repeat \0 3200]
        assert_equal 0 [r topk.count t z]
    }

    test {a small t-digest is exact} {
        r flushall
        assert_replies {
            {tdigest.create t}          OK
            {tdigest.min t}             nan
            {tdigest.rank t 1}          -2
            {tdigest.add t 30}          OK
            {tdigest.quantile t 0.5}    30
            {tdigest.add t 10 40 20}    OK
            {tdigest.add t 1 inf}       {-ERR T-Digest: val parameter needs to be a finite number}
            {tdigest.quantile t 0 0.5 1} {10 30 40}
            {tdigest.quantile t 0 2}    {-ERR T-Digest: quantile should be in *}
            {tdigest.cdf t 0 20 25 50}  {0 0.375 0.5 1}
            {tdigest.rank t 0 20 50}    {-1 1 4}
            {tdigest.revrank t 0 20 50} {4 2 -1}
            {tdigest.byrank t 0 1 4}    {10 20 inf}
            {tdigest.byrevrank t 0 1 4} {40 30 -inf}
            {tdigest.trimmed_mean t 0.25 1} 30
            {tdigest.merge m 2 t t compression 50} OK
            {tdigest.merge m 1 t}       OK
            {tdigest.info m}            {~Compression 50 * Observations 12 *}
            {tdigest.merge m 1 t override} OK
            {tdigest.info m}            {~Compression 100 * Observations 4 *}
            {tdigest.max m}             40
            {tdigest.reset m}           OK
            {tdigest.max m}             nan
        }
    }

    test {bad parameters, and sizes that cannot fit, create nothing} {
        r flushall
        assert_replies {
            {bf.reserve k 1 10}                 {-ERR error rate must be in the range *}
            {bf.reserve k 0.01 1000000000000}   {-ERR capacity must be in the range *}
            {bf.reserve k 0.01 10 nonscalling}  {-Unknown argument received}
            {bf.insert k nocreate items x}      {-ERR not found}
            {bf.insert k seed short items x}    {-ERR invalid seed}
            {bf.loadchunk k 1 x}                {-ERR received bad data}
            {cf.reserve k 3}                    {-Capacity must be in the range *}
            {cf.reserve k 100 buckets 4}        {-Unknown argument received}
            {cf.loadchunk k 1 x}                {-Invalid header}
            {cms.initbydim k 1000000000000 10}  {-CMS: Insufficient memory to create the key}
            {cms.initbydim k 1 70000}           {-CMS: invalid depth, the limit is 65536}
            {cms.initbyprob k 1e-300 0.1}       {-CMS: invalid init arguments}
            {topk.reserve k 1000001}            {-TopK: invalid k}
            {topk.reserve k 1 4000000000 1000 0.9} {-ERR Insufficient memory *}
            {tdigest.create k compression 1000001} {-ERR T-Digest: allocation failed*}
            {exists k}                          0
        }
    }

    test {filters and sketches refuse a key of another type} {
        r set s text
        foreach command {{bf.add s x} {cf.add s x} {cms.query s x} {topk.add s x} {tdigest.add s 1}} {
            assert_error WRONGTYPE* {r {*}$command}
        }
    }
}

group geo
acl   geo

GEOADD -5
  status      built
  summary     Add members with their positions
  since       3.2.0
  flags       write denyoom
  complexity  O(M log N) for M members of a set of N.
  history     6.2.0 `NX` only adds, `XX` only updates, and `CH` also counts updates.
  key         RW update at 1
  route       one-slot
  copies      same
  args
    key key @0
    condition? oneof since=6.2.0
      nx token NX
      xx token XX
    change? token CH since=6.2.0
    data+ block
      longitude double
      latitude double
      member string
  reply       int >=0

GEODIST -4
  status      built
  summary     Distance between two members
  since       3.2.0
  flags       readonly
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
    member1 string
    member2 string
    unit? oneof
      m token M
      km token KM
      ft token FT
      mi token MI
  reply       bulk | null

GEOHASH -2
  status      built
  summary     The positions of members as geohash strings
  since       3.2.0
  flags       readonly
  complexity  O(N) for N given members.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    member* string
  reply       array of (bulk | null)

GEOPOS -2
  status      built
  summary     The positions of members
  since       3.2.0
  flags       readonly
  complexity  O(N) for N given members.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    member* string
  reply       array of ([double, double] | null-array)

GEORADIUS -6
  status      built
  summary     Members within a circle around a position, shown or stored
  since       3.2.0
  flags       write denyoom
  complexity  O(log N + M) for a set of N members, of which M lie in or near the area. Sorting adds O(M log
              M).
  history     6.2.0 `ANY` ends the search as soon as it has enough matches.
  history     7.0.0 The unit's case is ignored.
  deprecated  6.2.0 `GEOSEARCH` key FROMLONLAT ... BYRADIUS ..., or `GEOSEARCHSTORE`
  key         RO access at 1
  key         OW update after STORE from 6
  key         OW update after STOREDIST from 6
  route       one-slot
  copies      same
  effect      values
  args
    key key @0
    longitude double
    latitude double
    radius double
    unit oneof
      m token M
      km token KM
      ft token FT
      mi token MI
    withcoord? token WITHCOORD
    withdist? token WITHDIST
    withhash? token WITHHASH
    count-block? block
      count integer COUNT
      any? token ANY since=6.2.0
    order? oneof
      asc token ASC
      desc token DESC
    store? oneof
      storekey key STORE @1 shown=key
      storedistkey key STOREDIST @2 shown=key
  reply       array of (bulk | array of any x 2..4) | int >=0

GEORADIUS_RO -6
  status      built
  summary     Members within a circle around a position
  since       3.2.10
  flags       readonly
  complexity  O(log N + M) for a set of N members, of which M lie in or near the area. Sorting adds O(M log
              M).
  history     6.2.0 `ANY` ends the search as soon as it has enough matches.
  deprecated  6.2.0 `GEOSEARCH` key FROMLONLAT ... BYRADIUS ...
  key         RO access at 1
  route       one-slot
  args
    key key @0
    longitude double
    latitude double
    radius double
    unit oneof
      m token M
      km token KM
      ft token FT
      mi token MI
    withcoord? token WITHCOORD
    withdist? token WITHDIST
    withhash? token WITHHASH
    count-block? block
      count integer COUNT
      any? token ANY since=6.2.0
    order? oneof
      asc token ASC
      desc token DESC
  reply       array of (bulk | array of any x 2..4)

GEORADIUSBYMEMBER -5
  status      built
  summary     Members within a circle around another one, shown or stored
  since       3.2.0
  flags       write denyoom
  complexity  O(log N + M) for a set of N members, of which M lie in or near the area. Sorting adds O(M log
              M).
  history     7.0.0 The unit's case is ignored.
  deprecated  6.2.0 `GEOSEARCH` key FROMMEMBER ... BYRADIUS ..., or `GEOSEARCHSTORE`
  key         RO access at 1
  key         OW update after STORE from 5
  key         OW update after STOREDIST from 5
  route       one-slot
  copies      same
  effect      values
  args
    key key @0
    member string
    radius double
    unit oneof
      m token M
      km token KM
      ft token FT
      mi token MI
    withcoord? token WITHCOORD
    withdist? token WITHDIST
    withhash? token WITHHASH
    count-block? block
      count integer COUNT
      any? token ANY
    order? oneof
      asc token ASC
      desc token DESC
    store? oneof
      storekey key STORE @1 shown=key
      storedistkey key STOREDIST @2 shown=key
  reply       array of (bulk | array of any x 2..4) | int >=0

GEORADIUSBYMEMBER_RO -5
  status      built
  summary     Members within a circle around another one
  since       3.2.10
  flags       readonly
  complexity  O(log N + M) for a set of N members, of which M lie in or near the area. Sorting adds O(M log
              M).
  deprecated  6.2.0 `GEOSEARCH` key FROMMEMBER ... BYRADIUS ...
  key         RO access at 1
  route       one-slot
  args
    key key @0
    member string
    radius double
    unit oneof
      m token M
      km token KM
      ft token FT
      mi token MI
    withcoord? token WITHCOORD
    withdist? token WITHDIST
    withhash? token WITHHASH
    count-block? block
      count integer COUNT
      any? token ANY
    order? oneof
      asc token ASC
      desc token DESC
  reply       array of (bulk | array of any x 2..4)

GEOSEARCH -7
  status      built
  summary     Members within a circle, a box or a polygon
  since       6.2.0
  flags       readonly
  complexity  O(log N + M) for a set of N members, of which M lie in or near the area. Sorting adds O(M log
              M).
  history     7.0.0 The unit's case is ignored.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    from? oneof
      member string FROMMEMBER
      fromlonlat block FROMLONLAT
        longitude double
        latitude double
    by oneof
      circle block
        radius double BYRADIUS
        unit oneof
          m token M
          km token KM
          ft token FT
          mi token MI
      box block
        width double BYBOX
        height double
        unit oneof
          m token M
          km token KM
          ft token FT
          mi token MI
      polygon block BYPOLYGON
        num-vertices integer
        vertices+ block
          longitude double
          latitude double
    order? oneof
      asc token ASC
      desc token DESC
    count-block? block
      count integer COUNT
      any? token ANY
    withcoord? token WITHCOORD
    withdist? token WITHDIST
    withhash? token WITHHASH
  reply       array of (bulk | array of any x 2..4)

GEOSEARCHSTORE -8
  status      built
  summary     Store the members within a circle, a box or a polygon
  since       6.2.0
  flags       write denyoom
  complexity  O(log N + M) for a set of N members, of which M lie in or near the area. Sorting adds O(M log
              M).
  history     7.0.0 The unit's case is ignored.
  key         OW update at 1
  key         RO access at 2
  route       one-slot
  copies      same
  effect      values
  args
    destination key @0
    source key @1
    from? oneof
      member string FROMMEMBER
      fromlonlat block FROMLONLAT
        longitude double
        latitude double
    by oneof
      circle block
        radius double BYRADIUS
        unit oneof
          m token M
          km token KM
          ft token FT
          mi token MI
      box block
        width double BYBOX
        height double
        unit oneof
          m token M
          km token KM
          ft token FT
          mi token MI
      polygon block BYPOLYGON
        num-vertices integer
        vertices+ block
          longitude double
          latitude double
    order? oneof
      asc token ASC
      desc token DESC
    count-block? block
      count integer COUNT
      any? token ANY
    storedist? token STOREDIST
  reply       int >=0

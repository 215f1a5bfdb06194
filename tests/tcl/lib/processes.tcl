# Processes, ports and folders of a run. Everything taken here is given back here, by process id or by name.
#
# Every process is started beneath `setpriv --pdeathsig KILL` where that exists, so that it ends when its starter does,
# however that ends; setpriv becomes the process it starts, so that the id is the server's own. Starts and ends are also
# told to ::on_process, by which the runner knows what a worker that hangs has left.

namespace eval process {
    variable live {}
    variable prefix unknown
}

proc process::untold {args} {}
if {![info exists ::on_process]} { set ::on_process process::untold }

proc process::prefix {} {
    variable prefix
    if {$prefix eq "unknown"} {
        set prefix {}
        if {![catch { exec setpriv --pdeathsig KILL true }]} { set prefix {setpriv --pdeathsig KILL} }
    }
    return $prefix
}

# Starts words as a process in folder, its output appended to two files. Answers its id.
proc process::start {words folder stdout_path stderr_path} {
    variable live
    set prefix [prefix]
    set here [pwd]
    cd $folder
    set failed [catch { exec {*}$prefix {*}$words < /dev/null >> $stdout_path 2>> $stderr_path & } pid]
    cd $here
    if {$failed} { error "cannot start [lindex $words 0]: $pid" }
    lappend live $pid
    {*}$::on_process started $pid
    return $pid
}

# A zombie counts as gone: it waits only for Tcl to collect it, which happens at the next exec.
proc process::alive {pid} {
    if {[catch { open /proc/$pid/stat } fd]} { return 0 }
    set failed [catch { read $fd } text]
    close $fd
    if {$failed} { return 0 }
    # the name stands in brackets and may hold anything
    set fields [string range $text [string last ")" $text]+1 end]
    # the first thread may be a zombie while others still hold the files and their locks
    return [expr {[lindex $fields 0] ni {Z X x} || [lindex $fields 17] > 1}]
}

proc process::signal {pid name} {
    return [expr {![catch { exec kill -$name $pid 2> /dev/null }]}]
}

proc process::wait_gone {pid limit_ms} {
    set until [expr {[clock milliseconds] + $limit_ms}]
    set pause 1
    while {[alive $pid]} {
        if {[clock milliseconds] > $until} { return 0 }
        after $pause
        if {$pause < 10} { incr pause }
    }
    return 1
}

# Ends a process: asked first, made to after limit_ms. Answers whether asking was enough.
proc process::end {pid {limit_ms 10000}} {
    variable live
    set polite 1
    if {[alive $pid]} {
        signal $pid CONT
        signal $pid TERM
        if {![wait_gone $pid $limit_ms]} {
            set polite 0
            signal $pid KILL
            wait_gone $pid 5000
        }
    }
    forget $pid
    return $polite
}

proc process::forget {pid} {
    variable live
    set at [lsearch -exact $live $pid]
    if {$at >= 0} {
        set live [lreplace $live $at $at]
        {*}$::on_process ended $pid
    }
}

proc process::end_all {} {
    variable live
    foreach pid $live {
        signal $pid KILL
        wait_gone $pid 5000
        forget $pid
    }
    # Tcl collects its ended children when it starts another one
    catch { exec true }
}

# ---- the words of the dialect

proc is_alive {server} {
    if {[string is integer -strict $server]} { return [process::alive $server] }
    return [process::alive [dict get $server pid]]
}

proc process_is_alive {pid} { process::alive $pid }

# Signals arrive asynchronously, so the kernel's state of the process decides when it is paused.
proc pause_process {pid} {
    while {![regexp -line {^State:\s+[Tt]} [server::read_whole /proc/$pid/status]]} {
        if {![process::alive $pid] || ![process::signal $pid STOP]} { fail "process $pid cannot be paused" }
    }
}

proc resume_process {pid} { exec kill -CONT $pid }

# ---- ports
#
# Ports are claimed in aligned blocks. A process owns a block while it listens on the block's first port, which excludes the workers
# of all runs on this machine, even while a server is down. The kernel drops the claim when the process ends, however it ends.

namespace eval port {
    variable block_size 20
    variable unused {}         ;# claimed ports, in the order in which they are given out
    variable used {}
}

proc port::is_free {number} {
    if {[catch { socket -server port::refuse -myaddr 127.0.0.1 $number } listener]} { return 0 }
    close $listener
    return 1
}

proc port::refuse {channel args} { close $channel }

# Claims the lowest unowned block from --baseport on, and returns its usable ports.
proc port::claim_block {} {
    variable block_size
    for {set lock [expr {$::baseport + -$::baseport % $block_size}]} {$lock + $block_size <= 65536} {incr lock $block_size} {
        if {[catch { socket -server port::refuse -myaddr 127.0.0.1 $lock }]} continue
        return [lmap _ [lrepeat [expr {$block_size - 1}] {}] { incr lock }]
    }
    error "all blocks of ports from $::baseport on are claimed"
}

# Programs that claim nothing may still occupy a port, or the one that a cluster node derives from it for its bus.
proc port::is_usable {number} { expr {[is_free $number] && ($number > 55535 || [is_free [expr {$number + 10000}]])} }

# Returns a port of this process's own. Ports are reused only after --portcount of them have been given out.
proc port::take {} {
    variable unused
    variable used
    if {![llength $unused] && [llength $used] >= $::portcount} { lassign [list $used {}] unused used }
    while 1 {
        if {![llength $unused]} { set unused [claim_block] }
        lappend used [lpop unused]
        if {[is_usable [lindex $used end]]} { return [lindex $used end] }
    }
}

# The range is ignored, because only a claimed port is safe.
proc find_available_port {base count} { port::take }

# ---- folders

namespace eval folder {
    variable next 0
}

# A new, empty folder. Each unit has a work folder of its own, in which these sort by age.
proc tmpdir {purpose} {
    file mkdir [set path [format %s/%03d-%s $::work_folder [incr folder::next] $purpose]]
    return $path
}

# A path with this file name at which nothing exists yet.
proc tmpfile {name} { return [tmpdir file]/$name }

# Read after a suite's harness. The harness survives an error inside a test, but an error between two tests ends their whole block, or the
# unit. Here such an error is reported as a failed test, and the block goes on with its next statement.

# The programs that make background load read this file too, without the rest of the harness.
if {[info commands start_server] eq ""} return

proc run_statements {script} {
    set statement ""
    foreach line [split $script\n \n] {
        append statement $line\n
        if {![info complete $statement]} continue
        set tags $::tags
        set code [catch {uplevel 1 $statement} result options]
        if {$code == 1} {
            set ::tags $tags
            set name "outside of any test: [lindex [split $result \n] 0]"
            send_data_packet $::test_server_fd err "$name in $::curfile\n[dict get $options -errorinfo]"
        } elseif {$code != 0} {
            return -code $code $result
        }
        set statement ""
    }
}

foreach block {start_server tags} {
    rename $block harness_$block
    interp alias {} $block {} run_block harness_$block
}

proc run_block {block options {script undefined}} {
    if {$script eq "undefined"} { tailcall $block $options }
    if {$::cur_test eq ""} { tailcall $block $options [list run_statements $script] }
    # An error in a test's own block goes to that test. If the harness caught it here, it would stop the enclosing block's server too.
    lassign [list $::durable $::tags] durable tags
    set ::durable 0
    try { uplevel 1 [list $block $options $script] } finally { lassign [list $durable $tags] ::durable ::tags }
}

# The harness forms a cluster with commands of the gossip protocol, which Torc lacks. A single server needs none of them.
rename cluster_setup harness_cluster_setup
proc cluster_setup {args} {
    if {[lindex $args [lsearch [info args harness_cluster_setup] node_count]] > 1} {
        tailcall harness_cluster_setup {*}$args
    }
    r cluster addslotsrange 0 16383
    wait_for_cluster_state ok
    uplevel 1 [list run_statements [lindex $args end]]
}

# A test that fails before it turns active expiry on again must not spoil the later ones.
rename test harness_test
proc test {name script args} {
    set failed $::num_failed
    uplevel 1 [list harness_test $name $script {*}$args]
    if {$::num_failed > $failed && [regexp -nocase {set-active-expire (1|yes)} $script]} {
        catch {r debug set-active-expire 1}
    }
}

# Read after a suite's harness. The harness survives an error inside a test, but an error between two tests ends their whole block, or the
# unit. Here such an error is reported as a failed test, and the block goes on with its next statement.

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
    if {$script ne "undefined" && $::cur_test eq ""} {
        set script [list run_statements $script]
    }
    tailcall $block $options $script
}

# Runs one unit of Redis's test suite against a node that is running, and prints a line for each test:
#
#     STATUS NAME DETAIL      both in hexadecimal UTF-8; detail: why it failed or was left out, or what went wrong
#
# Called by run-unit.ts as `tclsh driver.tcl PORT UNIT SKIPPED_TEST...`, in a directory with the suite's `tests` in it.
# The suite's files are sourced as they are. What is defined below under the same names as there takes their place.

set ::ours {}
set ::protocol 2

# From here on a procedure that is in `::ours` keeps the body that it has.
rename proc define
define proc {name arguments body} {
    if {$name ni $::ours} { uplevel 1 [list define $name $arguments $body] }
}
define replace {name arguments body} {
    lappend ::ours $name
    define $name $arguments $body
}

define say {status name {detail {}}} {
    if {$status ne {testing}} { set ::told($name) 1 }
    set words [list $status]
    foreach word [list $name $detail] { lappend words "x[binary encode hex [encoding convertto utf-8 $word]]" }
    puts $words
    flush stdout
}

# --- In place of the suite's own driver, which starts processes of its own.

replace test_client_main {port} {
    set ::test_server_fd stdout
    set ::curfile "tests/$::unit.tcl"
    uplevel #0 [list source $::curfile]
}

replace send_data_packet {fd status data {elapsed 0}} {
    switch $status {
        ok { say passed $data }
        skip { say left-out $data }
        ignore { regexp {^(.*): (.*?)$} $data _ name why; say left-out $name $why }
        testing {
            set ::before [state]
            say testing $data
        }
        err {
            set mark " in $::curfile\n"
            set at [string first $mark $data]
            say failed [string range $data 0 $at-1] [string range $data $at+[string length $mark] end]
            # The test may have left a transaction open, a reply unread, the clients paused, or the database full.
            lassign $::before protocol raw deferred
            reconnect
            r client unpause
            reset_limit
            set ::protocol 2
            if {$protocol ne {2}} { r hello $protocol }
            r readraw $raw
            r deferred $deferred
        }
    }
}

# One unit reads access times, which kvd keeps only in a database with an eviction policy.
define reset_limit {} {
    set policy [expr {$::unit eq {unit/introspection-2} ? {allkeys-lru} : {noeviction}}]
    r config set maxmemory 0 maxmemory-policy $policy
}

# How the connection of the tests is read.
define state {} {
    set id [string trimleft [srv client] :redisHandle]
    list $::protocol $::redis::readraw($id) $::redis::deferred($id)
}

# --- In place of servers that tests start: the node that is there, emptied.

replace tags {tags code} {
    set outer $::tags
    lappend ::tags {*}[string map {\" ""} $tags]
    if {[tags_acceptable $::tags why]} { uplevel 1 $code } else { leave_out $code $why }
    set ::tags $outer
}

replace start_server {options {code undefined}} {
    set outer $::tags
    if {[dict exists $options tags]} { lappend ::tags {*}[string map {\" ""} [dict get $options tags]] }
    # The suite skips this unit on an external server, but only its tests of replication need another one.
    if {$::unit eq {unit/pubsubshard} && ![string match *replicaof* $code]} { set ::tags $outer }
    if {[tags_acceptable $::tags why]} {
        set ::protocol 2
        lappend ::servers [dict create host $::host port $::port config [dict create port $::port] client [redis $::host $::port]]
        reconnect
        # So that a busy machine makes no test fail.
        r kvd.keyspace set default timeout 30000 durability os
        reset_limit
        r flushall
        r function flush
        if {[catch { uplevel 1 $code } error]} {
            leave_out $code "not reached: between two tests: $error"
        }
        [srv client] close
        set ::servers [lrange $::servers 0 end-1]
    } else {
        leave_out $code $why
    }
    set ::tags $outer
}

# Names the tests in code that is not run, as they are written there, except those that were run.
define leave_out {code why} {
    foreach {_ braces quotes} [regexp -all -inline -line {^\s*test (?:\{(.*?)\}|"(.*?)") ?\{} $code] {
        set name "$braces$quotes"
        if {![info exists ::told($name)]} { say left-out $name $why }
    }
}

# --- Calls that prepare a server for a test and have no meaning for kvd are answered here.

define is_harmless {words} {
    switch -nocase -glob -- $words {
        {config set save *} - {config set appendonly *} -
        {debug set-active-expire *} - {debug quicklist-packed-threshold *} - {debug log *} - {debug reload*} -
        {debug loadaof} - {debug set-disable-deny-scripts *} { return 1 }
    }
    return 0
}

namespace eval ::redis {}
replace ::redis::__dispatch__ {id method args} {
    if {!$::redis::deferred($id) && [is_harmless [concat $method $args]]} { return OK }
    if {$method eq {hello}} { set ::protocol [lindex $args 0] }
    tailcall ::redis::__dispatch__raw__ $id $method $args
}

set ::unit [lindex $argv 1]
set ::skipped [lrange $argv 2 end]
set argv [list --client 0 --host 127.0.0.1 --port [lindex $argv 0] --durable --ignore-encoding --ignore-digest]
foreach name $::skipped { lappend argv --skiptest $name }
source tests/test_helper.tcl

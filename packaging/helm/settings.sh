# The part of the Jobs' script that compares running pods with the chart's passwords, TLS and options. reconcile.sh follows it.

# --- passwords and TLS ---

# cli KEY HOST PORT COMMAND...: logs in with this key of the Secret.
cli() { REDISCLI_AUTH=$(tr -d '\r\n' <"/etc/torc/passwords/$1") timeout 10 redis-cli $TLS_OPTIONS -h "$2" -p "$3" "${@:4}"; }
ask_server() { cli internal-password "$1" 6379 "${@:2}"; }

# logins_work KEY KIND...: fails, and says why, if a running pod differs from the chart in its password or in TLS.
logins_work() {
    local list kind name address port tls reply wanted=without
    [ -z "$TLS_OPTIONS" ] || wanted=with
    for kind in "${@:2}"; do
        list=$(pods "=$kind" | jq --raw-output '.items[] | select(.status.podIP and .metadata.deletionTimestamp == null)
            | .spec.containers[] as $c | select($c.name == "'"${kind#local-}"'")
            | "\(.metadata.name) \(.status.podIP) \($c.ports[0].containerPort) with\(if any($c.args[]; . == "--port 0") then "" else "out" end)"') || return
        while read -r name address port tls; do
            [ -n "$name" ] || continue
            [ "$tls" = $wanted ] || { echo "$name still runs $tls TLS."; return 2; }
            reply=$(cli "$1" "$address" "$port" PING 2>&1) || true
            case $reply in
            *WRONGPASS*) echo "$name does not accept the Secret's $1, because it has started with another."; return 2 ;;
            *certificate* | *"unknown ca"*) echo "The certificates of $name and of the Secret do not accept each other: $reply"; return 2 ;;
            esac
        done <<<"$list"
    done
}

# Members with different passwords or TLS cannot talk to each other, so they cannot be replaced in turn.
members_accept_logins() {
    logins_work internal-password sentinel server && return
    [ $? = 2 ] || return 1
    if [ "$step" = shrink ]; then
        echo "Change the passwords or TLS first, and remove servers in another upgrade."
    else
        echo "A restart of all pods at once is due. Clients are not served meanwhile, and servers without persistence lose their data:"
        echo "'kubectl delete pod --namespace $NAMESPACE -l $labels,app.kubernetes.io/component!=apply'"
    fi
    return 1
}

proxies_accept_logins() {
    [[ $(options_of proxy) != *"--default-user servers"* ]] || return 0  # then the Secret does not decide
    local owners="deployment/$NAME-proxy${LOCAL_PROXIES:+ $LOCAL_PROXIES}"
    logins_work password proxy ${LOCAL_PROXIES:+local-proxy} && return
    [ $? != 2 ] || echo "A restart of the proxies is due: 'kubectl rollout restart --namespace $NAMESPACE $owners'"
    return 1
}

check_secret() {
    local key
    for key in passwords/password passwords/internal-password ${TLS_OPTIONS:+tls/tls.crt tls/tls.key tls/ca.crt}; do
        [ -s "/etc/torc/$key" ] || refuse "The Secret for ${key%/*} lacks the key ${key#*/}."
    done
    [ -n "$(tail -c 1 /etc/torc/passwords/password)" ] ||
        echo "The Secret's password ends in a line break, which is not part of it. Remove that, or applications must do so."
}

# --- options ---

# options_of KIND: one argument on each line, without those that need the files of the process's own volume.
options_of() { jq --raw-output '.'"$1"'[] | select(test("^--(aclfile|include|dir|disk-dir|\\S*-file|logfile) "; "i") | not)' <<<"$OPTIONS"; }

# check_options KIND ARGUMENT...: the program itself decides, before any pod is replaced.
check_options() {
    local options
    mapfile -t options < <(options_of "$1")
    "torc-$1" "${options[@]}" "${@:2}" --check || refuse "$1.options is not valid."
}

# An empty server in the Job's pod shows what the options mean, with their units and defaults.
start_reference() {
    local options
    mapfile -t options < <(options_of server | grep -vE '^--(user default|rename-command) ')
    torc-server "${options[@]}" --port 0 --tls-port 0 --unixsocket /data/reference &>/data/reference.log &
    until ask_reference PING &>/dev/null; do
        kill -0 $! 2>/dev/null || refuse "A server does not start with server.options: $(tail -n 3 /data/reference.log)"
        sleep 0.1
    done
}
ask_reference() { redis-cli -s /data/reference "$@"; }

# Turns arguments into the names of settings. A user's is user:NAME.
setting_names() { sed -E 's/^--user +/--user:/; s/^--(\S+).*/\1/' | sort -u; }

# The settings in which some server's arguments differ from its new template.
edited_settings() {
    { stateful_sets; pods =server; } | jq --raw-output --slurp '
        (.[0].items | map({key: (.metadata.name + "-0"), value: .spec.template.spec.containers[0].args}) | from_entries) as $wanted
        | .[1].items[] | $wanted[.metadata.name] as $new | select($new)
        | .spec.containers[] | select(.name == "server") | (.args - $new + ($new - .args))[]' | setting_names
}

# setting NAME ASK...: prints an option's value, or a user's rules.
setting() {
    if [[ $1 = user:* ]]; then
        "${@:2}" ACL LIST | jq --raw-input --raw-output --arg head "user ${1#*:} " 'select(startswith($head)) | ltrimstr($head)'
    else
        "${@:2}" CONFIG GET "$1" | sed -n 2p
    fi
}

# What was set for the whole deployment at run time overrides the arguments. The later of the two changes wins.
reconcile_settings() {
    local name wanted actual words host
    host=$(host_of shard-1-1)
    if options_of server | grep -iE '^--rename-command "?(config|acl)\b'; then echo "So settings cannot be compared."; return; fi
    for name in $({ options_of server; echo "$edited"; } | setting_names); do
        case $name in user:default | port | tls-* | unixsocket | availability-zone | aclfile | dir | disk-dir | *-file | logfile) continue ;; esac
        wanted=$(setting "$name" ask_reference)
        actual=$(setting "$name" ask_server "$host")
        [ "$wanted" != "$actual" ] || continue
        case $name=$wanted in
        user:*=) words=(user delete "${name#*:}") ;;
        user:*) read -ra words <<<"user set ${name#*:} reset $wanted" ;;
        *) words=(config set "$name" "$wanted") ;;
        esac
        if grep -qxF "$name" <<<"$edited"; then
            echo "The edit of $name in server.options replaces what was set at run time."
            change "${words[@]}"
        else
            echo "$name was set at run time, and differs from server.options. Change the values, or undo it:"
            echo "'kubectl exec --namespace $NAMESPACE $NAME-sentinel-1-0 -- torc-ctl $login --yes$(printf ' "%s"' "${words[@]}")'"
        fi
    done
}

# keep_values POD: with too little disk, its successor would load the other values into memory. So the running server gets a lower
# maxdisk first, which it refuses if its values do not fit. More memory only comes with the new pod, and does not count yet.
keep_values() {
    local host=$1.$NAME-pods.$NAMESPACE.svc wanted actual reply
    grep -qx maxdisk <<<"$edited" || return 0
    wanted=$(setting maxdisk ask_reference)
    actual=$(setting maxdisk ask_server "$host")
    [[ $actual =~ ^[0-9]+$ ]] && ((wanted < actual)) || return 0
    reply=$(ask_server "$host" CONFIG SET maxdisk "$wanted")
    [ "$reply" = OK ] || refuse "$1 does not accept the lower maxdisk. Add memory or shards in an upgrade of their own first. $reply"
}

has_written_aof() {
    [ "$(ask_server "$1" INFO persistence | grep -cE '^aof_(enabled:1|rewrite_(in_progress|scheduled):0|last_bgrewrite_status:ok)')" = 4 ]
}

# keep_data POD: no replica can refill this server, so it must write the files that its successor will load.
keep_data() {
    local host=$1.$NAME-pods.$NAMESPACE.svc moved option=save wanted
    local advice="Set replicas to 1 or more, or accept the loss with 'kubectl delete pod --namespace $NAMESPACE $1'."
    if moved=$(grep -xE 'dir|dbfilename|appenddirname|appendfilename' <<<"$edited"); then
        refuse "$1 has no replica, and would not find its data after the edit of $moved. $advice"
    fi
    [ "$(setting appendonly ask_reference)" != yes ] || option=appendonly
    wanted=$(setting $option ask_reference)
    [ -n "$wanted" ] || refuse "$1 would have neither a replica nor persistence, so a restart would lose its data. $advice"
    grep -qxE 'appendonly|save' <<<"$edited" || return 0
    [ "$(ask_server "$host" CONFIG SET $option "$wanted")" = OK ] || refuse "$1 does not accept '$option $wanted'; see its log."
    [ $option = save ] || await "$1 has written its append-only file" has_written_aof "$host"
}

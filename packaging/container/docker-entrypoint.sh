#!/bin/bash
# The image's entry point. It takes the same commands as that of Redis's official image (docs/operations/containers.md).
set -eu

[[ $# -gt 0 && $1 != -* && $1 != *.conf ]] || set -- redis-server "$@"

if [[ $EUID = 6379 && ${1##*/} = redis-* && ! -w . ]]; then
    echo "The user torc cannot write $PWD. In place of Redis's image, use the one from 'docker build --target redis'." >&2
fi

# The default image writes as the user torc. Its volumes keep their owner, and the default command that filled them.
user=redis
if [ "$(stat --format %U .)" = torc ]; then
    user=torc
    [[ $* != redis-server || ! -d appendonlydir ]] || set -- torc-server --appendonly yes
fi

# Servers do not run as root, unless the container lacks the capabilities to change its user.
switch_user=()
if [[ $EUID = 0 && (${1##*/} =~ ^(redis|torc)-(server|sentinel|proxy)$ || ${1##*/} = torc-ctl && " $* " = *" up "*) ]]; then
    switch_user=(setpriv --reuid "$user" --regid "$user" --clear-groups --)
    if ! "${switch_user[@]}" true 2>/dev/null; then
        echo "Running as root, because the capabilities SETUID and SETGID are missing. Set 'user: $user' to avoid that." >&2
        switch_user=()
    elif [ "$PWD" != / ] && ! find . ! -user "$user" -exec chown --no-dereference "$user" {} +; then
        echo "Some files in $PWD do not belong to the user $user. That matters only if the server must write them." >&2
    fi
fi

[[ $(umask) != 0022 || $EUID = 6379 ]] || umask 0077

# tini runs as the server's user, so that it may pass on signals.
[ $$ != 1 ] || set -- run-under-tini "$@"
exec "${switch_user[@]}" "$@"

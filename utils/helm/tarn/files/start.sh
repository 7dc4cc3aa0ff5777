#!/bin/sh
# Starts the server with the settings that are known only inside the pod: its zone and its users' passwords.
set -eu

users=
while read -r name rules; do
    [ -n "$name" ] || continue
    # Like the entrypoint, ignore a byte order mark and the line ending that an editor adds.
    password=$(LC_ALL=C sed -z 's/^\xef\xbb\xbf//; s/[\r\n]*$//' "/secret/user-$name")
    if [ -z "$password" ]; then
        echo "The password of user $name is empty. Set it in the Secret that auth.acl.userSecret names." >&2
        exit 78
    fi
    users="$users
user $name \"#$(printf %s "$password" | sha256sum | cut -d ' ' -f 1)\" $rules"
done </config/users

exec tarn-entrypoint tarn-server /config/tarn.conf --availability-zone "${ZONE:-$MACHINE}" "$@" - <<END
$users
END

#!/bin/sh
# Starts the server with the settings that are known only inside the pod: its zone and its users' passwords.
set -eu

# NAME FILE RULES: defines a user with the password in /secret/FILE, and its alternate password if there is one.
user_add() {
    users="$users
user $1"
    for file in "$2" "alternate-$2"; do
        [ "$file" = "$2" ] || [ -e "/secret/$file" ] || continue
        # Like the entrypoint, ignore a byte order mark and the line ending that an editor adds.
        password=$(LC_ALL=C sed -z 's/^\xef\xbb\xbf//; s/[\r\n]*$//' "/secret/$file")
        if [ -z "$password" ]; then
            echo "The password of user $1 is empty. Set it in the Secret that provides /secret/$file." >&2
            exit 78
        fi
        users="$users \"#$(printf %s "$password" | sha256sum | cut -d ' ' -f 1)\""
    done
    users="$users $3"
}

users=
while read -r name rules; do
    [ -z "$name" ] || user_add "$name" "user-$name" "$rules"
done </config/users
[ ! -e /secret/alternate-password ] || user_add default password 'on ~* &* +@all'
[ ! -e /secret/alternate-cluster-secret ] || export TARN_CLUSTER_ALTERNATE_SECRET_FILE=/secret/alternate-cluster-secret

exec tarn-entrypoint tarn-server /config/tarn.conf --availability-zone "${ZONE:-$MACHINE}" "$@" - <<END
$users
END

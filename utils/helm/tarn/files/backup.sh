#!/bin/sh
# Takes a backup. Only if that succeeds, deletes all but the newest KEEP backups.
# If only the deletion fails, the exit code is 1, which the Job does not retry.
#
#   backup.sh LOCATION KEEP|all ALERT_HOURS [ARGUMENT OF tarn-cluster backup]...
set -eu

location=$1 keep=$2 hours=$3
shift 3
case $(tarn-cluster backup --help) in
*--alert-after*) exec tarn-cluster backup "$location" --keep "$keep" --alert-after "$hours" "$@" ;;
esac

# The tool of an image before 0.4.0 has no retention, and would take a URL for a directory.
case $location in
*://*)
    echo "backup.url needs the image of Tarn 0.4.0 or later" >&2
    exit 64
    ;;
esac
mkdir -p "$location"
cd "$location"
rm -rf ./????-??-??T??????Z.partial
tarn-cluster backup "$(date -u +%Y-%m-%dT%H%M%SZ)" "$@"
[ "$keep" = all ] || printf '%s\0' ./????-??-??T??????Z | head -z -n "-$keep" | xargs -0 rm -rf || exit 1

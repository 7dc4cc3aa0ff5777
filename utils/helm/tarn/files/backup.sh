#!/bin/sh
# Takes a backup. Only if that succeeds, deletes all but the newest KEEP backups.
#
#   backup.sh DIRECTORY KEEP [ARGUMENT OF tarn-cluster backup]...
set -eu

mkdir -p "$1"
cd "$1"
keep=$2
shift 2
rm -rf ./????-??-??T??????Z.partial
tarn-cluster backup "$(date -u +%Y-%m-%dT%H%M%SZ)" "$@"
printf '%s\0' ./????-??-??T??????Z | head -z -n "-$keep" | xargs -0 rm -rf

#!/bin/sh
# Starts vlog-dr with the bundled Node binary, regardless of PATH. This script may be called through symbolic links.
self=$0
while [ -h "$self" ]; do
  target=$(PATH=$PATH:/usr/bin:/bin readlink "$self")
  case $target in
    /*) self=$target ;;
    *) self=${self%/*}/$target ;;
  esac
done
root=${self%/*}/..
exec "$root/lib/node" "$root/lib/vlog-dr/bin/vlog-dr.js" "$@"

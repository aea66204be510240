#!/bin/sh
# Kills the process groups of a chaos run and removes its folder when the run itself is gone.
# On standard input, a line "+N" adds a group and "-N" removes one. The end of the input is the end of the run.
# SIGKILL also ends stopped groups, which would otherwise wait forever. Signals for the run do not end this script.
trap '' TERM INT HUP
groups=" "
while read -r line; do
  group=${line#?}
  case $line in
    +*) groups="$groups$group " ;;
    -*) case $groups in *" $group "*) groups="${groups%% "$group" *} ${groups#* "$group" }" ;; esac ;;
  esac
done
for group in $groups; do kill -s KILL -- "-$group" 2>/dev/null; done
# What is killed may take a moment to end, and to write no more.
for _ in 1 2 3 4 5; do
  rm -rf "$1" 2>/dev/null && break
  sleep 1
done
exit 0

#!/bin/sh
# Prints the man page of ovn-ic-db-node, which it makes from that script's usage text: packaging/make-node-page.sh
set -eu
usage=$("$(dirname "$0")/ovn-ic-db-node" --help)
cat <<'END'
.TH ovn-ic-db-node 8 "" ovn-ic-db
.SH NAME
ovn\-ic\-db\-node \- manage ovn\-ic\-db on this node
END
# A command is indented by two spaces. Its description follows after at least two more, or on the next lines.
printf '%s\n' "$usage" | sed 's/\\/\\e/g; s/-/\\-/g' | awk '
    function text(line) { print "\\&" line }
    sub(/^Usage: /, "") { print ".SH SYNOPSIS"; text($0); print ".SH DESCRIPTION"; next }
    /^$/ { next }
    /^  [^ ]/ {
        if (!commands++) print ".SH COMMANDS"
        split(substr($0, 3), columns, /  +/)
        print ".TP\n\\fB" columns[1] "\\fR"
        if (2 in columns) text(columns[2])
        next
    }
    /^[^ ]/ && commands && !notes++ { print ".SH NOTES" }
    { sub(/^ +/, ""); text($0) }'
cat <<'END'
.SH SEE ALSO
.BR ovn\-ic\-db (1),
.BR ovn\-ic\-db\-run (1)
END

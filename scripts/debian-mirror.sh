#!/bin/sh
# Prints the Debian mirror to use: $MIRROR, else the one of this machine's apt, else the public one.
mirror=${MIRROR:-$(apt-get indextargets --format '$(CREATED_BY) $(LABEL) $(REPO_URI)' | awk '$1 == "Packages" && $2 == "Debian" { print $3; exit }')}
echo "${mirror:-http://deb.debian.org/debian}"

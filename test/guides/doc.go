// Package guides tests the manual. It runs the commands in docs/guides and docs/oncall
// against real processes, and checks the links in all Markdown files.
//
// # How a guide is run
//
// The sh blocks of a page run in order, with bash -e, in an empty directory, with the binary
// under test as "skein". Exported variables, the working directory and background processes
// carry over from block to block. The ports 7000-7019, 6379, 6380, 8000 and 9121 are replaced
// by free ones. Always name the port in a command: a default port is not replaced.
//
// A text block directly after an sh block is its output. Its lines must appear in the real
// output, in order. "..." stands for any text, and node IDs, times, sizes and rates may differ.
// After a message has changed, this rewrites the blocks that no longer match:
//
//	go test -C test ./guides -update
//
// Commands that cannot run here follow a line that begins with "> Not run by the manual's test".
// The line holds to the end of its section.
//
// Comments in the Markdown, which readers do not see, steer the test:
//
//	<!-- test: cluster -->       start a new scenario on the cluster of create-cluster.md
//	<!-- test: nodes -->         start a new scenario on the cluster of three-machines.md
//	<!-- test: new -->           start a new scenario with nothing running
//	<!-- test: machines -->      leave the scenario to TestThreeMachines, which needs root
//	<!-- test: needs PROGRAM --> skip the scenario unless the programs are installed
//	<!-- test: wait -->          repeat the next block until it passes
//	<!-- test: fails -->         the next block must exit with an error
//	<!-- test: numbers -->       any number in the next block's output may differ, except IP addresses
//	<!-- test: if COMMAND -->    skip the next block unless COMMAND succeeds
//	<!-- test: file NAME -->     save the next block as a file
//	<!-- test: run COMMAND -->   do what the text asks of the reader, or cause a fault
//	<!-- test: until COMMAND --> repeat COMMAND until it succeeds
//
// A scenario on nodes has the package's configuration, with TLS, a password and safe writes, but
// no systemd and no HAProxy. 10.0.0.N is replaced by 127.0.0.N, and the package's directories by
// temporary ones. ./start-node N and ./stop-node N start and stop a node, whose files are in nodeN.
//
// Scenarios run in parallel.
package guides

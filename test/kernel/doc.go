// Package kernel tests a node under a memory limit that a real kernel enforces. TestUnderQEMU boots Linux
// under qemu-system, with this test program as its init process. There the program runs the TestGuest
// tests, whose servers are in a cgroup of version 2 and keep their files on an ext4 disk.
//
// `make kernel` runs it. $KERNEL names the directory that scripts/kernel.sh has filled; without it the
// tests are skipped.
package kernel

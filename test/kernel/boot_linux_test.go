package kernel

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/skeindb/skein/test/proc"
)

// inGuest says that this program is the init process of the virtual machine.
var inGuest = os.Args[0] == "/init" && os.Getpid() == 1

// passed is what the guest prints last if all its tests have passed.
const passed = "the guest's tests have passed"

func TestMain(m *testing.M) {
	if os.Args[0] == "/init" && !inGuest { // /init GROUP PROGRAM ARGS...: a server enters its cgroup
		must(os.WriteFile(os.Args[1]+"/cgroup.procs", []byte("0"), 0))
		must(syscall.Exec(os.Args[2], os.Args[2:], os.Environ()))
	}
	proc.QuietClients()
	if !inGuest {
		code := m.Run()
		proc.RemoveBinary()
		os.Exit(code)
	}
	prepareGuest()
	if m.Run() == 0 {
		fmt.Println(passed)
	}
	time.Sleep(time.Second) // for the serial port
	must(syscall.Reboot(syscall.LINUX_REBOOT_CMD_RESTART))
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// prepareGuest mounts the file systems and starts the loopback interface.
func prepareGuest() {
	rand.Text() // waits until the kernel has gathered entropy, which can take longer than a server has for its start
	for _, m := range [][3]string{{"proc", "/proc", "proc"}, {"sys", "/sys", "sysfs"}, {"dev", "/dev", "devtmpfs"}, {"cgroup", cgroups, "cgroup2"}, {"/dev/nvme0n1", "/tmp", "ext4"}} {
		must(os.MkdirAll(m[1], 0o755))
		err := syscall.Mount(m[0], m[1], m[2], 0, "")
		for tries := 0; err == syscall.ENOENT && tries < 300; tries++ { // the disk appears a moment later
			time.Sleep(100 * time.Millisecond)
			err = syscall.Mount(m[0], m[1], m[2], 0, "")
		}
		must(err)
	}
	must(os.WriteFile(cgroups+"/cgroup.subtree_control", []byte("+memory +io"), 0))
	must(os.WriteFile("/proc/sys/kernel/printk", []byte("7"), 0)) // the report of a kill says what has used the memory
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, 0)
	must(err)
	request := [40]byte{'l', 'o', syscall.IFNAMSIZ: syscall.IFF_UP} // struct ifreq
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(socket), syscall.SIOCSIFFLAGS, uintptr(unsafe.Pointer(&request))); errno != 0 {
		panic(errno)
	}
}

func TestUnderQEMU(t *testing.T) {
	tools := os.Getenv("KERNEL")
	if tools == "" {
		t.Skip("$KERNEL, a directory that scripts/kernel.sh has filled, is not set")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	disk, initrd := filepath.Join(dir, "disk"), filepath.Join(dir, "initrd")
	if out, err := exec.Command("mkfs.ext4", "-q", disk, "4G").CombinedOutput(); err != nil {
		t.Fatalf("mkfs.ext4: %v\n%s", err, out)
	}
	if err := os.WriteFile(initrd, archive(t, map[string]string{"init": self, "skein": proc.Binary(t)}), 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Minute)
	defer cancel()
	qemu := exec.CommandContext(ctx, filepath.Join(tools, "qemu"), "-nodefaults", "-display", "none", "-serial", "stdio", "-no-reboot",
		"-accel", "tcg", "-smp", "1", "-m", "2048", "-kernel", filepath.Join(tools, "vmlinuz"), "-initrd", initrd,
		"-drive", "file="+disk+",if=none,id=disk,format=raw,cache=unsafe", "-device", "nvme,serial=disk,drive=disk",
		"-append", "console=ttyS0 quiet panic=-1 mitigations=off tsc=reliable SKEIN_BIN=/skein -- -test.v -test.run=^TestGuest.*"+os.Getenv("GUEST"))
	var console bytes.Buffer
	qemu.Stdout, qemu.Stderr = io.MultiWriter(&console, os.Stdout), os.Stderr
	if err := qemu.Run(); err != nil || !bytes.Contains(console.Bytes(), []byte(passed)) || !bytes.Contains(console.Bytes(), []byte("--- PASS")) {
		t.Fatalf("the guest's tests have not passed; qemu: %v", err)
	}
}

// archive returns an initramfs with some programs, in cpio's "newc" format.
func archive(t *testing.T, programs map[string]string) (out []byte) {
	pad := func() { out = append(out, make([]byte, -len(out)&3)...) }
	add := func(name string, mode int, content []byte) {
		out = append(out, "070701"...)
		// Inode, mode, user, group, links, time, size, four device numbers, length of the name, checksum.
		for _, n := range []int{len(out), mode, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(name) + 1, 0} {
			out = fmt.Appendf(out, "%08x", n)
		}
		out = append(append(out, name...), 0)
		pad()
		out = append(out, content...)
		pad()
	}
	for name, path := range programs {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		add(name, syscall.S_IFREG|0o755, content)
	}
	add("TRAILER!!!", 0, nil)
	return out
}

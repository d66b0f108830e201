package bus

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/skeindb/skein/internal/base/disk"
)

// redis-cli opens, assigns and closes thousands of empty slots one after another, and waits
// for each. Syncing nodes.conf every time would take minutes on some disks. So a change
// that may wait (protocol.Ready.Later) is appended to a second file, which survives if the
// process is killed; the driver makes the change durable within a second. After each text
// come its length and a checksum of the text, of the nodes.conf that it follows and of the
// machine's boot id:
//
//	# 1079 8f2d1e07
//
// so the text is ignored after any other save, after a crash of the machine, or when an
// operator has replaced nodes.conf.

// noteSuffix is appended to the name of nodes.conf to name that file.
const noteSuffix = ".newer"

func sum(text []byte) uint32 { return crc32.ChecksumIEEE(text) }

func (n *notes) sum(text []byte, follows uint32) uint32 {
	return crc32.Update(follows, crc32.IEEETable, append([]byte(n.boot), text...))
}

// notes is the file. Only the driver uses it.
type notes struct {
	f    disk.File // nil: there is none, and add returns false
	boot string
	used bool
}

func (n *notes) open(fsys disk.FS, path, boot string) {
	if boot == "" {
		return
	}
	n.boot = boot
	if f, err := disk.OpenAppend(fsys, path); err == nil {
		n.f, n.used = f, true
	}
}

func (n *notes) close() {
	if n.f != nil {
		n.f.Close()
	}
}

// add writes a text where the next start finds it, and returns false if it could not.
func (n *notes) add(text []byte, follows uint32) bool {
	if n.f == nil {
		return false
	}
	n.used = true
	_, err := n.f.Write(fmt.Appendf(text, "# %d %08x\n", len(text), n.sum(text, follows)))
	return err == nil
}

// clear empties the file, because nodes.conf has everything.
func (n *notes) clear() {
	if n.f != nil && n.used {
		n.used = n.f.Truncate(0) != nil
	}
}

// last returns the last complete text if it follows the nodes.conf with that checksum, else
// nil.
func (n *notes) last(follows uint32) []byte {
	if n.f == nil {
		return nil
	}
	all, err := io.ReadAll(n.f)
	if err != nil {
		return nil
	}
	for end := len(all); ; { // a text that was cut off by a kill is at the end
		end = bytes.LastIndex(all[:end], []byte("\n# ")) + 1
		if end == 0 {
			return nil
		}
		var crc uint32
		var size int
		line, _, whole := bytes.Cut(all[end:], []byte{'\n'})
		if _, err := fmt.Sscanf(string(line), "# %d %x", &size, &crc); err == nil && whole && size >= 0 && size <= end && n.sum(all[end-size:end], follows) == crc {
			return all[end-size : end]
		}
	}
}

package store

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/run"
)

// Record is what is known of a container for as long as it exists.
type Record struct {
	Name        string
	ID          string
	Image       string
	Digest      string
	Layers      []string
	RootFS      string
	KeptLayer   string // see [KeptLayers]; empty: the writable layer is in its own directory
	Command     []string
	Created     time.Time
	Unit        string
	Invocation  string
	Remove      bool
	StopSignal  string
	StopTimeout time.Duration
	Network     string
	Networks    []string // the named networks it is on; Network is bridge then
	Labels      []string // NAME=value
	Expose      []string // PORT/PROTOCOL
	Volumes     []Volume
	Aliases     []string // what units call it, such as shop.pod
	Hold        bool     // it has no program: others share what it has
	Pod         string   // the container with Hold that it is in
	IDsOf       string   // the container whose range of ids it has; empty: its own
	Details     Details
	Health      health.Check
	Security

	Ended time.Time // zero: it has not ended, or nobody saw it
	Code  int       // as nsrun run gives it back; valid with Ended

	OOMKilled bool // it ended because the kernel killed a process for lack of memory
}

// Details is what is kept of a container's plan for later questions, and for what
// joins it later: see runtime.MakeExec.
type Details struct {
	Env         []string
	SecretFiles []string // VARIABLE=FILE: where the values of secret variables were read
	User        string
	WorkDir     string
	Hostname    string
	CapAdd      []string
	CapDrop     []string
	Tmpfs       []Tmpfs
	ReadOnly    bool
	HostIDs     bool
	Init        bool
	Groups      []string
	Caps        uint64 // bit n for capability n
}

// Volume binds a directory or file of the machine into the container.
type Volume struct {
	Source   string // absolute
	SubPath  string // the part of Source that is mounted, relative; only [OpenSubPath] may resolve it
	Target   string // absolute
	ReadOnly bool
	NoExec   bool
	Slave    bool // what the machine mounts below it later appears in the container, too
	Exists   bool // Source must be there; otherwise a directory is made

	Name    string // of a volume that nsrun keeps
	Made    bool   // that name is made up: the volume is made for this container
	OfImage bool   // the image asked for it; with Made, it goes with the container
	Fill    bool   // copy what the image has at Target, while it is empty

	Own  bool // everything in it is given to the container's user
	File bool // Source is not a directory; of no use in a record
}

// Flag is how v is asked for.
func (v Volume) Flag() string {
	switch {
	case v.OfImage:
		return "the image's volume " + v.Target
	case v.SubPath != "":
		return "--mount=source=" + cmp.Or(v.Name, v.Source) + ",subpath=" + v.SubPath + ",target=" + v.Target
	case v.Made:
		return "--volume=" + v.Target
	case v.Name != "":
		return "--volume=" + v.Name + ":" + v.Target
	}
	return "--volume=" + v.Source + ":" + v.Target
}

// Tmpfs is an empty file system in memory.
type Tmpfs struct {
	Target  string // absolute
	Options string // as mount(8) takes them: size=, mode=, exec, suid, dev, ro
}

// Flag is how t is asked for.
func (t Tmpfs) Flag() string {
	if t.Options == "" {
		return "--tmpfs=" + t.Target
	}
	return "--tmpfs=" + t.Target + ":" + t.Options
}

// SeccompUnconfined as a profile means no system call filter at all.
const SeccompUnconfined = "unconfined"

// Security is what a container's processes are kept from, besides capabilities.
// A record keeps it for processes that join the container later: they must get what
// the first one got.
type Security struct {
	// Seccomp names the system call filter: empty is the built-in one, then
	// SeccompUnconfined, or a file with a profile of docker's, absolute. In a
	// record it is the compiled filter's name in place of the file's.
	Seccomp       string
	NewPrivileges bool   // setuid programs and file capabilities work
	AppArmor      string // profile to enter, of those the machine has loaded
}

// IDLength is how many hex digits a container's id has.
const IDLength = 64

// NewID returns a fresh container id.
func NewID() string {
	var id [IDLength / 2]byte
	// Up to 256 bytes come whole; it fails only before the kernel's generator is
	// seeded, which systemd waits for. crypto/rand would link math/big.
	if n, err := unix.Getrandom(id[:], 0); err != nil || n != len(id) {
		panic(fmt.Sprintf("getrandom: %d bytes, %v", n, err))
	}
	return hex.EncodeToString(id[:])
}

// ValidName reports whether s can name a container: letters, digits, _ . and -,
// beginning with a letter or digit, two to 200 bytes, as in docker.
func ValidName(s string) bool { return run.IsName(s) }

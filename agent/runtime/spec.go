package runtime

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/container/health"
)

// Exit codes of nsrun itself, as docker's.
const (
	ExitFailed        = 125 // nsrun could not start the container
	ExitNotExecutable = 126
	ExitNotFound      = 127
	ExitSignal        = 128 // plus the signal's number

	ExitNoNetwork = 69 // nsrun-network's, where the machine can't have a bridge
)

// Spec says what to run and how. Make checks it.
type Spec struct {
	Name string // also the names of its directories; see ValidName
	ID   string // 64 hex digits; the first 12 are the default host name

	Image       string   // as the user wrote it; empty with RootFS
	Digest      string   // of the image, for the record
	Layers      []string // unpacked layers, bottom first; the writable layer comes on top
	RootFS      string   // or: a plain directory to run in, absolute, with no link on the way to it
	RootOverlay bool     // put a writable layer over RootFS instead of writing into it
	KeptLayer   string   // with Layers and root: where the writable layer outlives the container; empty: nowhere

	Argv     []string // program and arguments; a program without a slash is looked up in Env's PATH
	Env      []string // NAME=value
	WorkDir  string   // made when missing; empty means /
	User     string   // user[:group], names or numbers; empty means root
	Groups   []string // names or numbers, besides those of User
	Hostname string
	Labels   []string // NAME=value, kept with the container
	Aliases  []string // what units call it, such as shop.pod

	ReadOnly    bool     // the root, not its volumes
	Network     string   // NetworkNone when empty
	Bridge      Bridge   // with NetworkBridge
	Expose      []string // ports it says that it has, for the record
	HostIDs     bool     // no user namespace: root inside is root outside
	OwnIDs      bool     // a range of its own, whatever its volumes need
	CapAdd      []string // names with or without CAP_; ALL
	CapDrop     []string
	Volumes     []Volume
	Images      []ImageMount
	Tmpfs       []Tmpfs
	Devices     []Device
	Hooks       []Hook
	Secrets     []Secret
	SecretEnv   SecretValues // kept nowhere
	SecretFiles []string     // VARIABLE=FILE for each of SecretEnv, for the processes that join later
	ShmBytes    uint64       // room in /dev/shm; zero means 64 MiB
	Sysctls     []Sysctl     // of the container's own namespaces
	Names       Names
	Zone        string // contents of /etc/localtime; empty leaves the image's

	Security
	NoNewPrivileges bool     // asked for; what holds in the end is Security's NewPrivileges
	Masked          []string // hidden besides what is always hidden: absolute, below /proc or /sys
	Unmasked        []string // of what is hidden or read-only, left as it is: patterns of path.Match; ALL

	Boots        bool // the program is an init, systemd say, and has a cgroup to make groups in
	Init         bool // a small process of ours is the first one: it reaps, and passes signals on
	Ulimits      []Ulimit
	OOMScore     *int   // oom_score_adj, -1000 to 1000; nil leaves what systemd set
	IPC          string // "" is private; IPCHost, IPCNone; container:NAME
	Hold         bool   // no program: a process of ours holds the namespaces, and waits
	Pod          string // the container that holds them for this one; IPC and Network name it, too
	HostUTS      bool   // the machine's host name, which can't be changed from inside
	HostCgroupNS bool   // see the machine's whole tree of cgroups

	Health health.Check // how to tell that it is healthy

	StopSignal  string        // TERM when empty
	StopTimeout time.Duration // zero means 10 s
	Remove      bool          // nothing is kept after it has ended
	Stdin       bool          // pass standard input on; otherwise it is empty
	TTY         bool          // a terminal in the container; not where systemd takes the container over

	Notify     string // systemd's socket, by which the program itself says READY=1; empty: it is ready once it runs
	Awaited    bool   // systemd is told so by whoever starts it, once it is healthy
	ListenFDs  int    // descriptors 3, 4, … handed on as systemd's LISTEN_FDS
	Unit       string // the systemd unit it runs in, and that unit's invocation
	Invocation string

	places map[string]string // of targets with links in their path; FollowLinks finds out
	fixed  string            // what the container needs on a file system that can't map ids; PrepareVolumes finds out
	shared *shared           // with Network container:NAME; ShareNetwork finds out
	with   *shared           // with IPC container:NAME; ShareMemory finds out
}

// NotifySocket is where the program finds Spec.Notify.
const NotifySocket = "/dev/notify"

// Device is a device node of the machine, or a directory below /dev that holds nodes.
type Device struct {
	Source          string // absolute
	Target          string // absolute
	Optional        bool   // leave it out where the machine doesn't have it
	NoRead, NoWrite bool
	Ownership       *Ownership // nil: as on the machine

	dir, own bool // PrepareDevices finds out: is a directory; needs nodes of the container's own
}

// Sysctl is a setting of the kernel's.
type Sysctl struct {
	Name  string // with dots
	Value string
}

// Names is what a container knows of names and addresses besides what the machine knows.
type Names struct {
	Hosts   []string // lines of /etc/hosts: address, tab, names
	Servers []string // name servers; none means the machine's, and so on
	Search  []string // "." means none
	Options []string
	Set     string // that its unit was applied as, whose names come first; see package scope
}

// env returns the value of name in a NAME=value list, the last one winning.
func env(list []string, name string) string {
	value := ""
	for _, entry := range list {
		if k, v, ok := strings.Cut(entry, "="); ok && k == name {
			value = v
		}
	}
	return value
}

// HasEnv reports whether a NAME=value list has name.
func HasEnv(list []string, name string) bool {
	return slices.ContainsFunc(list, func(entry string) bool { k, _, _ := strings.Cut(entry, "="); return k == name })
}

// SetEnv returns list with name set to value, in the place it had.
func SetEnv(list []string, name, value string) []string {
	for i, entry := range list {
		if k, _, _ := strings.Cut(entry, "="); k == name {
			list[i] = name + "=" + value
			return list
		}
	}
	return append(list, name+"="+value)
}

// numeric reads a user or group id written as a number.
func numeric(s string) (int32, bool) {
	n, err := strconv.ParseInt(s, 10, 32)
	return int32(n), err == nil && n >= 0
}

package runtime

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/cgroup"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

// Host is what a plan has to know about the machine. [InspectHost] finds it out.
type Host struct {
	Root      bool               // we may map id ranges and make mounts
	UID, GID  int                // who we are otherwise
	HandOver  bool               // systemd waits to take the container's first process over
	Cgroup2   bool               // /sys/fs/cgroup is a pure cgroup2 tree
	Limits    []cgroup.Hierarchy // cgroup v1: where the container's limits can be read
	ProcFiles []string           // of maskedPaths and the additional masked paths, those that exist as files ...
	ProcDirs  []string           // ... and as directories
	ReadOnly  []string           // of readOnlyPaths, those that exist
	Caps      capSet             // what we may hand on without a user namespace
	Outlets   Outlets            // what this process's standard output and error need to be opened by name

	LayersByPath  bool   // see the function of that name
	CloseOneByOne bool   // there is no call that does it at once
	UsersRefused  string // which setting may keep an ordinary user from what is done in a user namespace
	AppArmor      bool   // it is active, and does not confine this process
}

// Step is one thing to do, in the parent or in the child.
type Step interface {
	// String is the line --explain shows.
	String() string
}

// Plan is how a container is started.
type Plan struct {
	Spec       Spec
	Namespaces []string // as in /proc/PID/ns
	UserNS     bool
	SameIDs    string // why its ids are the machine's anyway; empty: they aren't
	NetNS      bool
	HandOver   bool
	Caps       capSet
	Parent     []Step // up to the gate
	Child      []Step // up to the gate, and after it
	After      []Step // the parent's, once the gate is open

	isProfileOptional bool // the user has not named Spec.AppArmor
}

// Make decides how to carry out spec on a host. It does no I/O. The error says
// which part of spec is not possible, and what is.
func Make(spec Spec, host Host) (*Plan, error) {
	if err := check(&spec, host); err != nil {
		return nil, err
	}
	ownNetwork := spec.Network != NetworkHost && !joins(spec.Network)
	var more []string
	if ownNetwork && !spec.HostIDs {
		more = []string{"NET_RAW"}
	}
	caps, err := capabilities(spec.CapAdd, spec.CapDrop, more...)
	if err != nil {
		return nil, err
	}
	if spec.HostIDs {
		if wanted, _ := capabilities(spec.CapAdd, []string{"ALL"}); wanted&caps&^host.Caps != 0 {
			return nil, fmt.Errorf("--cap-add: this machine doesn't have %s itself; leave that out", wanted&caps&^host.Caps)
		}
		caps &= host.Caps
	}
	if err := spec.checkHooks(host, caps); err != nil {
		return nil, err
	}
	same, err := spec.machinesIDs(host, caps)
	if err != nil {
		return nil, err
	}
	p := &Plan{
		Spec: spec, HandOver: host.HandOver, Caps: caps,
		UserNS: !spec.HostIDs, SameIDs: same, NetNS: ownNetwork,
		Namespaces: spec.namespaces(),
	}
	if p.NetNS {
		p.Namespaces = append(p.Namespaces, "net")
	}
	if p.UserNS {
		p.Namespaces = append(p.Namespaces, "user")
	}
	p.chooseAppArmor(host)
	p.parentSteps(host)
	p.childSteps(host)
	return p, nil
}

func (p *Plan) parentSteps(host Host) {
	s := p.Spec
	add := func(step Step) { p.Parent = append(p.Parent, step) }
	if !host.Root { // the child may need a namespace made for that user
		add(lookUpUser{s.User, s.Groups})
	}
	if !s.TTY && host.Outlets.needed() {
		add(makeOutlets{host.Outlets})
	}
	clone := cloneChild{Namespaces: p.Namespaces, Sibling: p.HandOver}
	if joins(s.Network) {
		clone.Join = s.Network
	}
	if s.sharesIPC() {
		clone.With = s.with.name
	}
	add(clone)
	if s.sharesHosts() {
		add(makeHosts{})
	}
	if s.Network == NetworkBridge {
		add(connect{})
	}
	if p.UserNS {
		add(mapIDs{Range: host.Root, Same: p.SameIDs})
	}
	if len(s.Ulimits) > 0 {
		add(raiseLimits{s.Ulimits})
	}
	if p.UserNS && host.Root && p.Caps&(1<<unix.CAP_IPC_LOCK) != 0 && !s.limits("memlock") {
		add(lockMemory{})
	}
	if s.OOMScore != nil {
		add(scoreOOM{*s.OOMScore})
	}
	if host.Root {
		switch {
		case len(s.Layers) > 0:
			add(makeOverlay{Layers: s.Layers, Mapped: p.mapped(), ByPath: host.LayersByPath, Suid: s.NewPrivileges,
				Volatile: s.Remove && s.KeptLayer == "", Kept: s.KeptLayer != ""})
		case s.RootOverlay:
			add(makeOverlay{Layers: []string{s.RootFS}, Resolved: true, Mapped: p.mapped(), ByPath: host.LayersByPath, Suid: s.NewPrivileges, Volatile: s.Remove})
		default:
			add(makeTree{Name: "root", Source: s.RootFS, Mapped: p.mapped(), Suid: s.NewPrivileges, Resolved: true})
		}
		for _, whole := range []bool{true, false} { // a volume with a new subpath in it would not be filled
			for i, v := range s.Volumes {
				if whole == (v.SubPath == "") {
					add(volumeTree(i, v, p.mapped()))
				}
			}
		}
		if s.ownNodes() {
			add(makeNodes{s.Devices, s.HostIDs})
		}
		for i, m := range s.Images {
			add(mountImage{Index: i, Mount: m, Mapped: p.mapped(), ByPath: host.LayersByPath})
		}
		if s.Notify != "" { // it belongs to user nobody in there; everybody may write to it, read-only or not
			add(makeTree{Name: "notify", Source: s.Notify, ReadOnly: true, Resolved: true})
		}
		add(lookUpUser{s.User, s.Groups})
		for _, v := range s.Volumes {
			if v.Own {
				add(chownTree{v.Source, v.SubPath})
			}
		}
	}
	if s.Network == NetworkBridge {
		add(awaitNetwork{s.Bridge})
	}
	if !s.TTY && host.Outlets.read() {
		add(handOutlets{})
	}
	if p.runsInit(host) {
		add(delegate{})
	}
	p.Parent = append(p.Parent, p.releaseSteps()...)
	if p.HandOver {
		p.After = append(p.After, leave{})
		return
	}
	p.After = append(p.After, stay{})
}

// overlay returns the step that makes the root as an overlay, if there is one.
func (p *Plan) overlay() (step makeOverlay, ok bool) {
	for _, steps := range [][]Step{p.Parent, p.Child} {
		for _, step := range steps {
			if o, ok := step.(makeOverlay); ok {
				return o, true
			}
		}
	}
	return makeOverlay{}, false
}

// mapped says whether what the container is given has its ids mapped.
func (p *Plan) mapped() bool { return p.UserNS && p.SameIDs == "" }

// hasIDRange reports whether the container gets a range of ids of its own, or to lend.
func (p *Plan) hasIDRange() bool {
	return (p.mapped() || p.Spec.Hold) && slices.ContainsFunc(p.Parent, func(step Step) bool {
		ids, ok := step.(mapIDs)
		return ok && ids.Range
	})
}

func volumeName(i int) string { return fmt.Sprintf("volume %d", i+1) }

// etcFiles are those of this container.
func (p *Plan) etcFiles() []string {
	if p.Spec.Zone == "" {
		return store.EtcFiles
	}
	return append(slices.Clone(store.EtcFiles), localtime)
}

// makeEtc writes them. On the bridge two lines of hosts are known only when the
// container is connected.
func (p *Plan) makeEtc() makeEtc {
	step := makeEtc{Files: p.etcFiles()}
	if p.Spec.sharesHosts() {
		step.Files = slices.DeleteFunc(slices.Clone(step.Files), func(name string) bool { return name == "hosts" })
	} else if p.Spec.Network == NetworkBridge {
		step.Own = strings.Join(append([]string{p.Spec.Hostname}, p.Spec.Bridge.Aliases...), " ")
		step.Gateway = strings.Join(append(slices.Clone(gatewayNames), p.Spec.Bridge.Gateway...), " ")
	}
	return step
}

// localtime is the file that says which time zone it is.
const localtime = "localtime"

// received returns the names of the mounts the parent sends through the gate.
func (p *Plan) received() []string {
	var names []string
	for _, step := range p.Parent {
		switch s := step.(type) {
		case cloneChild:
			if s.Join != "" {
				names = append(names, "sysfs")
			}
			if s.With != "" {
				names = append(names, sharedMounts...)
			}
		case makeOverlay:
			names = append(names, "root")
		case makeTree:
			names = append(names, s.Name)
		case mountImage:
			names = append(names, imageName(s.Index))
		case makeNodes:
			names = append(names, "nodes")
		case makeHosts:
			names = append(names, "hosts")
		}
	}
	return names
}

func (p *Plan) childSteps(host Host) {
	s := p.Spec
	add := func(steps ...Step) { p.Child = append(p.Child, steps...) }
	if !p.HandOver {
		add(dieWithParent{})
	}
	// What the parent makes for it takes a while, so it makes what it can meanwhile.
	// Without root there is nothing to wait for.
	waits := host.Root && p.UserNS
	switch {
	case waits:
		add(awaitIDs{})
	case !host.Root:
		add(gate{Names: p.received(), Asked: p.stopSignals()})
	}
	if p.UserNS {
		add(becomeRoot{Groups: host.Root})
	}
	add(ownSession{})
	if !s.HostUTS && s.Pod == "" {
		add(setHostname{s.Hostname, host.UsersRefused})
	}
	if p.NetNS {
		add(loopbackUp{})
	}
	add(privateMounts{})
	if !host.Root {
		p.ownTrees(add)
	}
	p.makeSystem(host, add)
	if host.Root {
		add(gate{Names: p.received(), Again: waits, Asked: p.stopSignals()})
	}
	p.mountAll(host, add)
	add(workDir{s.place(s.WorkDir)})
	if s.ReadOnly {
		add(readOnlyRoot{})
	}
	if len(s.Hooks) > 0 {
		add(hideMemory{}, pause{}) // a startContainer hook is the image's, and this memory is nsrun's
	}
	if !s.limits("nofile") {
		add(restoreLimits{})
	}
	if s.TTY {
		add(ownTerminal{Given: host.Root})
	} else if !s.Stdin && !p.HandOver { // systemd's StandardInput= is what the unit asked for
		add(emptyStdin{})
	}
	if s.Init || s.Hold {
		add(makeInit{Hold: s.Hold})
	}
	files, others := s.splitLimits()
	if len(others) > 0 {
		add(setLimits{others})
	}
	if !host.Root && !isRoot(s.User) {
		add(mapUser{s.User})
	}
	if s.AppArmor != "" {
		add(enterAppArmor{s.AppArmor})
	}
	add(lockDown(s.Security, p.Caps, becomeUser{s.User, host.Root})...)
	if !p.HandOver {
		add(dieWithParent{Again: true})
	}
	add(closeFiles{3 + s.ListenFDs, host.CloseOneByOne}, program{Argv: s.Argv, Path: env(s.Env, "PATH"), Ready: p.HandOver && s.Notify == "" && !s.Awaited, Init: p.initName(), Hold: s.Hold, Files: files, Asked: p.stopSignals()})
}

// mountAll makes the root the child's own, with everything mounted in it.
func (p *Plan) mountAll(host Host, add func(...Step)) {
	s := p.Spec
	if len(s.Hooks) > 0 {
		add(enterBundle{bundleRoot(s.ID)})
	} else {
		add(pivot{})
	}
	add(p.makeEtc())
	if len(s.Secrets) > 0 {
		add(makeSecrets{s.Secrets})
	}
	if s.ownNodes() {
		add(takeNodes{s.Devices})
	}
	add(s.subPathSteps()...)
	// Mounts that the image's links may redirect go first, while there is nothing to
	// redirect them to: a volume can't come to cover a part of /proc or /sys.
	inDev := p.attachUser(host, add)
	p.attachSystem(host, add)
	add(inDev...)
	if len(s.Hooks) > 0 {
		add(pause{}, leaveBundle{})
	}
}

// ownTrees lets the child clone what the parent can't send: without root only
// the child, root in its own namespace, may do that.
func (p *Plan) ownTrees(add func(...Step)) {
	s := p.Spec
	switch {
	case len(s.Layers) > 0:
		add(makeOverlay{Layers: s.Layers, Inside: true, Suid: s.NewPrivileges, Volatile: s.Remove})
	case s.RootOverlay:
		add(makeOverlay{Layers: []string{s.RootFS}, Inside: true, Suid: s.NewPrivileges, Volatile: s.Remove})
	default:
		add(cloneTree{Name: "root", Path: s.RootFS, Suid: s.NewPrivileges})
	}
	for i, v := range s.Volumes {
		add(cloneTree{Name: volumeName(i), Path: v.Source, ReadOnly: v.ReadOnly, NoExec: v.NoExec})
	}
	if s.Notify != "" {
		add(cloneTree{Name: "notify", Path: s.Notify, ReadOnly: true})
	}
}

// devices are bound from the machine: a user namespace can't make nodes. They,
// too, are bound read-only: a device can be written to anyway, but root
// inside, which may be root outside, can't change the modes of the machine's nodes.
var devices = []string{"full", "null", "random", "tty", "urandom", "zero"}

// makeSystem makes the kernel's file systems and the devices, attached to
// nothing yet: this needs the machine's mounts still in sight.
func (p *Plan) makeSystem(host Host, add func(...Step)) {
	const plain = "nosuid,nodev,noexec"
	pts := "newinstance,ptmxmode=0666,mode=0620"
	if host.Root {
		pts += ",gid=5"
	}
	shm := "65536k"
	if p.Spec.ShmBytes > 0 {
		shm = strconv.FormatUint(p.Spec.ShmBytes, 10)
	}
	add(
		makeFS{Name: "proc", Type: "proc", Attr: plain},
		makeFS{Name: "etc", Type: "tmpfs", Options: "mode=0755,size=1024k", Attr: plain},
		makeFS{Name: "dev", Type: "tmpfs", Options: "mode=0755,size=65536k", Attr: "nosuid"},
		makeFS{Name: "devpts", Type: "devpts", Options: pts, Attr: "nosuid,noexec"},
	)
	if !joins(p.Spec.Network) { // otherwise it comes through the gate
		add(p.sysfs(host, "ro,"+plain))
	}
	if len(p.Spec.Secrets) > 0 {
		add(makeFS{Name: "secrets", Type: "ramfs", Attr: plain})
	}
	p.makeIPC(shm, plain, add)
	switch {
	case p.runsInit(host):
		add(makeFS{Name: "cgroup", Type: "cgroup2", Attr: plain})
	case host.Cgroup2:
		p.makeCgroup(plain, add)
	case len(host.Limits) > 0:
		makeLimits(host.Limits, plain, add)
	}
	for _, d := range devices {
		add(cloneTree{Name: "dev/" + d, Path: "/dev/" + d, ReadOnly: true, NoExec: true})
	}
	for i, d := range p.Spec.Devices {
		if d.own {
			continue
		}
		add(cloneTree{Name: deviceName(i), Path: d.Source, ReadOnly: true})
	}
	if len(host.ProcDirs) > 0 || p.machinesSys(host) {
		add(makeFS{Name: "nothing", Type: "tmpfs", Options: "mode=0555", Attr: "ro," + plain})
	}
	for i, t := range p.Spec.Tmpfs {
		opts, attr := tmpfsOptions(t.Options)
		add(makeFS{Name: fmt.Sprintf("tmpfs %d", i+1), Type: "tmpfs", Options: opts, Attr: attr, Flag: t.Flag()})
	}
}

// machinesSys reports whether /sys is the machine's own.
func (p *Plan) machinesSys(host Host) bool { return !p.NetNS && !host.Root }

// sysfs makes /sys. It shows the network, so only the owner of the network namespace may
// make it; without root the machine's network comes with the machine's /sys.
func (p *Plan) sysfs(host Host, attr string) Step {
	if p.machinesSys(host) {
		return cloneTree{Name: "sysfs", Path: "/sys", ReadOnly: true, NoExec: true}
	}
	return makeFS{Name: "sysfs", Type: "sysfs", Attr: attr}
}

func deviceName(i int) string { return fmt.Sprintf("device %d", i+1) }

func (p *Plan) attachSystem(host Host, add func(...Step)) {
	add(
		attach{Name: "proc", Target: "/proc", Strict: true},
		attach{Name: "sysfs", Target: "/sys", Strict: true},
		attach{Name: "dev", Target: "/dev", Strict: true},
		attach{Name: "devpts", Base: "dev", Target: "pts"},
		attach{Name: "mqueue", Base: "dev", Target: "mqueue", Optional: p.Spec.IPC == IPCHost},
	)
	if p.Spec.IPC != IPCNone {
		add(attach{Name: "shm", Base: "dev", Target: "shm"})
	}
	switch {
	case p.runsInit(host), host.Cgroup2:
		add(attach{Name: "cgroup", Base: "sysfs", Target: "fs/cgroup", Exists: true})
	case len(host.Limits) > 0:
		add(showLimits{host.Limits})
	}
	for _, d := range devices {
		add(attach{Name: "dev/" + d, Base: "dev", Target: d, File: true})
	}
	if p.Spec.Notify != "" {
		add(attach{Name: "notify", Base: "dev", Target: path.Base(NotifySocket), File: true})
	}
	add(devLinks{})
	if p.NetNS && host.Root {
		groups := "0 65535"
		if p.SameIDs != "" {
			groups = "0 2147483647" // all that the kernel takes
		}
		add(
			sysctl{Name: "net.ipv4.ping_group_range", Value: groups, Optional: true},
			sysctl{Name: "net.ipv4.ip_unprivileged_port_start", Value: "0", Optional: true},
		)
	}
	for _, c := range p.Spec.Sysctls {
		add(sysctl{Name: c.Name, Value: c.Value})
	}
	if p.machinesSys(host) && !host.Cgroup2 && len(host.Limits) == 0 {
		add(mask{Path: "/sys/fs/cgroup", Dir: true})
	}
	for _, f := range p.Spec.stillMasked(host.ProcFiles) {
		add(mask{Path: f})
	}
	for _, d := range p.Spec.stillMasked(host.ProcDirs) {
		add(mask{Path: d, Dir: true})
	}
	for _, f := range p.Spec.stillMasked(host.ReadOnly) {
		add(readOnlyPath{f})
	}
}

// attachUser attaches what the user wants, and what goes over the image's /etc.
// It returns the steps that must come when /dev is there.
func (p *Plan) attachUser(host Host, add func(...Step)) (inDev []Step) {
	s := p.Spec
	plainRoot := len(s.Layers) == 0 && !s.RootOverlay
	var mounts []attach
	for i, t := range s.Tmpfs {
		mounts = append(mounts, attach{Name: fmt.Sprintf("tmpfs %d", i+1), Target: s.place(t.Target), Flag: t.Flag()})
	}
	for i, v := range s.Volumes {
		mounts = append(mounts, attach{Name: volumeName(i), Target: s.place(v.Target), File: v.File, Flag: v.Flag()})
	}
	for i, m := range s.Images {
		mounts = append(mounts, attach{Name: imageName(i), Target: s.place(m.Target), Flag: m.Flag()})
	}
	for i, d := range s.Devices {
		mounts = append(mounts, attach{Name: deviceName(i), Target: s.place(d.Target), File: !d.dir, Flag: "--device=" + d.Source + ":" + d.Target})
	}
	for i, secret := range s.Secrets {
		mounts = append(mounts, attach{Name: secretName(i), Target: secret.Target, File: true, Flag: "--secret=" + secret.Name})
	}
	// /a before /a/b, whatever the order they were given in.
	slices.SortStableFunc(mounts, func(a, b attach) int { return strings.Compare(a.Target, b.Target) })
	taken := map[string]bool{}
	for _, v := range s.Volumes {
		taken[path.Clean(v.Target)] = true
	}
	for _, m := range mounts {
		taken[m.Target] = true
		if strings.HasPrefix(m.Target, "/dev/") {
			m.Strict = true // /proc and /sys are there by then: see childSteps
			inDev = append(inDev, m)
			continue
		}
		add(m)
	}
	for _, f := range store.EtcFiles {
		if target := "/etc/" + f; !taken[target] {
			// In a user's own directory nothing is created just for convenience.
			comfort := plainRoot && !s.Names.affects(f) && !(f == "hosts" && len(s.Bridge.Aliases)+len(s.Bridge.Gateway)+len(s.Bridge.Joins) > 0)
			// A link there, such as systemd-resolved's, leads to what no container has.
			add(attach{Name: f, Target: target, File: true, Exists: comfort, OnLink: true, Optional: comfort})
		}
	}
	if s.Zone != "" && !taken["/etc/"+localtime] {
		add(attach{Name: localtime, Target: "/etc/" + localtime, File: true, OnLink: true})
	}
	return inDev
}

// tmpfsOptions splits mount options into those of the file system and those of
// the mount. As in docker, nothing in it is executable unless exec says so.
func tmpfsOptions(list string) (options, attr string) {
	flags := map[string]bool{"nosuid": true, "nodev": true, "noexec": true}
	var opts []string
	for _, o := range strings.Split(list, ",") {
		switch o {
		case "":
		case "ro":
			flags["ro"] = true
		case "rw":
			delete(flags, "ro")
		case "suid", "dev", "exec":
			delete(flags, "no"+o)
		case "nosuid", "nodev", "noexec":
			flags[o] = true
		default:
			opts = append(opts, o)
		}
	}
	var attrs []string
	for _, f := range []string{"ro", "nosuid", "nodev", "noexec"} {
		if flags[f] {
			attrs = append(attrs, f)
		}
	}
	return strings.Join(opts, ","), strings.Join(attrs, ",")
}

// String prints the plan as --explain does.
func (p *Plan) String() string {
	var b strings.Builder
	s := p.Spec
	what := "directory " + s.RootFS
	if s.Image != "" {
		what = "image " + s.Image
		if s.Digest != "" {
			what += " (" + s.Digest + ")"
		}
	}
	fmt.Fprintf(&b, "container %s: %s\n", s.Name, what)
	explain(&b, s.Argv, strings.Join(p.Namespaces, " "), p.UserNS, p.Caps,
		part{"nsrun", p.Parent}, part{"the new process", p.Child}, part{"nsrun, once the gate is open", p.After})
	return b.String()
}

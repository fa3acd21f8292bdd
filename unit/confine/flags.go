package confine

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/container/envfile"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/publish"
	"github.com/clusterd/clusterd/unit/run"
)

// insideFlags are the flags of nsrun run that affect only the container, whatever their value.
var insideFlags = strings.Fields(`rm hostname pull label annotation entrypoint workdir user group-add init stop-signal stop-timeout sdnotify
	tmpfs read-only shm-size expose network-alias add-host dns dns-search dns-option cap-drop
	health-cmd health-interval health-timeout health-retries health-start-period health-start-interval health-on-failure health-startup-cmd health-startup-interval
	health-startup-timeout health-startup-retries health-startup-success health-log-destination health-max-log-count health-max-log-size`)

// defaultCapabilities may be added again after DropCapability=ALL. Each further one opens more
// of the kernel to the container.
var defaultCapabilities = strings.Fields("CHOWN DAC_OVERRIDE FOWNER FSETID KILL NET_BIND_SERVICE NET_RAW SETFCAP SETGID SETPCAP SETUID SYS_CHROOT")

// ownSysctls are known to affect only the container's network namespace.
var ownSysctls = strings.Fields(`net.core.somaxconn net.ipv4.ip_local_port_range net.ipv4.ip_unprivileged_port_start net.ipv4.ping_group_range
	net.ipv4.tcp_keepalive_intvl net.ipv4.tcp_keepalive_probes net.ipv4.tcp_keepalive_time`)

// timeZone has no dots, since it becomes part of a path on the machine.
var timeZone = lazy.Regexp(`^[A-Za-z][A-Za-z0-9_+/-]*$`)

// checkFlag checks a flag of nsrun run.
func (c *checker) checkFlag(name string, w word) {
	key, _, assigns := strings.Cut(w.text, "=")
	unless := func(ok bool, what, fix string) {
		if !ok {
			c.refuse(w.line, what, fix)
		}
	}
	switch name {
	case "volume":
		v, err := run.Reader{}.Volume(w.text)
		c.checkMount(w, v, err)
	case "mount":
		v, _, err := run.Reader{}.Mount(w.text)
		c.checkMount(w, v, err)
	case "network":
		c.checkNetwork(w)
	case "publish":
		c.checkPort(w)
	case "secret":
		c.checkSecret(w)
	case "env-file":
		c.checkEnvironmentFile(w)
	case "env":
		unless(assigns || key == unit.FenceToken, clip(key)+" has no value, so it would get the machine's", "write NAME=value")
	case "tz":
		unless(timeZone().MatchString(w.text), clip(w.text)+" is not a time zone", "write for example Europe/Berlin")
	case "cap-add":
		unless(slices.Contains(defaultCapabilities, strings.TrimPrefix(strings.ToUpper(w.text), "CAP_")),
			"a deployer may not add the capability "+clip(w.text), "add only those that a container has by default: "+strings.Join(defaultCapabilities, " "))
	case "sysctl":
		unless(slices.Contains(ownSysctls, key), "a deployer may not set "+clip(key), "set only "+strings.Join(ownSysctls, ", "))
	case "security-opt":
		unless(key == "no-new-privileges" || key == "mask", "a deployer may not use the security option "+clip(key), leaveOut)
	default:
		if !slices.Contains(insideFlags, name) {
			c.refuseFlag(name, w.line)
		}
	}
}

func (c *checker) refuseFlag(name string, line int) {
	c.refuse(line, "this line becomes nsrun's flag --"+clip(name)+", which a deployer may not use", leaveOut)
}

// checkImage allows an image of a registry, and no archive or directory of the machine.
func (c *checker) checkImage(w word) {
	transport, _, _ := strings.Cut(w.text, ":")
	_, err := run.ParseImage(w.text)
	if err != nil || container.IsQuadlet(w.text) || slices.Contains([]string{"oci", "oci-archive", "docker-archive"}, transport) {
		c.refuse(w.line, "a deployer's image must come from a registry, and "+clip(w.text)+" does not", "push it, and write REGISTRY/NAME:TAG")
	}
}

// bundled returns the file or directory of the unit's own bundle that is at a path of the machine.
func (c *checker) bundled(at string) (bundle.File, bool) {
	_, files := bundle.Cut(c.source.Bytes())
	dir := bundle.DirOf(c.source.Hash())
	i := slices.IndexFunc(files, func(f bundle.File) bool { return path.Join(dir, f.Path) == at })
	if i < 0 {
		return bundle.File{}, false
	}
	return files[i], true
}

func (c *checker) checkMount(w word, v run.Volume, err error) {
	switch {
	case err != nil && byInstance(c.name, w.written): // the instances are checked
	case err != nil:
		c.refuse(w.line, clip(w.text)+": "+err.Error(), "")
	case v.Image != "":
		c.checkImage(word{text: v.Image, line: w.line})
	case v.Source != "":
		writes := !v.ReadOnly || v.Own || v.Copy
		if _, ok := c.bundled(v.Source); !ok || writes {
			c.refuse(w.line, "a deployer may not mount "+clip(v.Source)+", a path of the machine", "use a named volume, or a file beside the unit file: ./NAME")
		}
	case strings.HasSuffix(v.Name, ".volume"):
		c.needFile(VolumeFile, v.Name, w)
	case v.Name != "":
		c.needName(Volume, word{text: v.Name, written: w.written, line: w.line})
	}
}

// needFile notes the unit that a .volume or .network file makes.
func (c *checker) needFile(kind Kind, file string, w word) {
	maker, ok := container.ServiceName(file)
	switch {
	case byInstance(c.name, w.written):
	case !ok || maker.IsTemplate():
		c.refuse(w.line, clip(file)+" is not a "+string(kind)+" of the application", "write the name of one")
	default:
		c.need(kind, string(maker), w.line)
	}
}

func (c *checker) checkNetwork(w word) {
	name, options, _ := strings.Cut(w.text, ":")
	notAlias := func(option string) bool { return !strings.HasPrefix(option, "alias=") }
	switch {
	case w.text == "none":
	case !strings.HasSuffix(name, ".network") || strings.ContainsAny(name, ",="):
		c.refuse(w.line, "a deployer may not use Network="+clip(w.text)+": it may be the network of the machine or of another application",
			"name a .network file of the application, write none, or leave it out for the default bridge")
	case options != "" && slices.ContainsFunc(strings.Split(options, ","), notAlias):
		c.refuse(w.line, "a deployer may not choose addresses: Network="+clip(w.text), "keep only the option alias=")
	default:
		c.needFile(NetworkFile, name, w)
	}
}

func (c *checker) checkPort(w word) {
	p, err := publish.Parse(w.text)
	switch {
	case byInstance(c.name, w.written):
	case err != nil:
		c.refuse(w.line, "PublishPort="+clip(w.text)+": "+err.Error(), "")
	case p.First == 0:
		c.refuse(w.line, "PublishPort="+clip(w.text)+" takes any free port of the machine", "name a port that is granted to the application, as in 8080:80")
	case !slices.Contains([]string{"", "0.0.0.0", "::", "127.0.0.1", "::1"}, p.Address) && !c.floats(p.Address):
		c.refuse(w.line, "a deployer may not publish a port at the address "+p.Address, "leave the address out, or write 127.0.0.1 or the unit's Address=")
	default:
		ports := unit.Port{Protocol: p.Protocol, Number: p.First, Last: p.Last}
		c.Needs = append(c.Needs, Need{Claim: Claim{Port, ports.String()}, Line: w.line, Ports: ports})
	}
}

// floats says whether an address is one of the unit's Address=, which need a grant.
func (c *checker) floats(address string) bool {
	ip, _ := netip.ParseAddr(address)
	return slices.ContainsFunc(c.source.Frontend(c.name).Addresses, func(a unit.AtLine[netip.Prefix]) bool { return a.Value.Addr() == ip })
}

// checkSecret also requires that the cluster sees the secret in the file. It delivers only those,
// and nsrun looks for any other in the machine's credential store.
func (c *checker) checkSecret(w word) {
	name, _ := run.CutSecretName(w.written)
	if byInstance(c.name, name) {
		return
	}
	s, err := run.Reader{}.Secret(w.text)
	name, _ = c.name.Expand(name) // the whole word was expanded
	_, asWritten := run.Reader{}.Secret(w.written)
	if err != nil || asWritten != nil || name != s.Name || !unit.IsSecretName(name) {
		c.refuse(w.line, "Secret="+clip(w.written)+" does not name a secret of the cluster", "write NAME, or NAME,type=env,target=VARIABLE")
		return
	}
	c.need(Secret, name, w.line)
}

func (c *checker) checkEnvironmentFile(w word) {
	f, ok := c.bundled(w.text)
	if !ok {
		c.refuse(w.line, "a deployer may not read "+clip(w.text)+", a file of the machine", "put the file beside the unit file, and write ./NAME")
		return
	}
	entries, _ := envfile.Docker(string(c.content(f.Hash))) // with an error, the container doesn't start
	if i := slices.IndexFunc(entries, func(e string) bool { return !strings.Contains(e, "=") }); i >= 0 {
		c.refuse(w.line, clip(f.Path)+" has a variable without a value, which would get the machine's", "write NAME=value in each line")
	}
}

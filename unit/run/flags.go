package run

import "iter"

// Flag is a flag of docker run or podman run, and says who does what it asks for. On
// the command line that is nsrun, unless Why says otherwise. In a unit it is a Key of
// [Container], a Setting of [Service], nobody if the flag is Left out, or else nsrun,
// through PodmanArgs=.
type Flag struct {
	Name  string // without dashes
	Also  string // another name for it
	Short byte   // 0: none
	Value string // what help calls its value; empty: it is a switch
	About string // for help; empty: help is silent about it

	// Why nsrun does not do it, and what to do instead, if anything.
	Why, Fix string
	// Check says why nsrun does not take a value; nil: nsrun checks the value itself.
	Check func(Reader, string) error

	Key     string
	Setting string
	Left    string // why it is left out of a unit
	Quiet   bool   // nothing is lost when it is left out, so no note is needed
}

// The sentence for what systemd does: set + "MemoryMax=" + inUnit.
const (
	set    = "systemd does that: put "
	inUnit = " into the unit"
)

// SystemdDoes is the variable that tells nsrun that its unit has the Setting of flags; see [AllFlags].
const SystemdDoes = "NSRUN_SYSTEMD_DOES"

// Reasons that several flags share.
const (
	cpu        = set + "CPUQuota= or CPUWeight=" + inUnit
	ownArch    = "the machine's own platform is used"
	ownArchFix = "leave it out"
	ownIDs     = "each container has a range of ids of its own"
	ownIDsFix  = "leave it out, or write --userns=host"
	terminal   = "a unit has no terminal"
	journal    = "its output goes to the journal"
	mainPID    = "systemd knows the container's process: systemctl show -p MainPID"
	anyway     = "this is always the case"
)

// Flags are all that are known, those of a kind together, in the order of help.
var Flags = [...]Flag{
	// Who it is.
	{Name: "name", Value: "NAME", About: "the container's name (default: a prefix of its id)", Key: "ContainerName"},
	{Name: "rm", About: "remove the container when it exits", Left: "a unit's container is always removed", Quiet: true},
	{Name: "replace", About: "remove another container of this name first, even if it is running", Left: "a unit's container replaces the previous one", Quiet: true},
	{Name: "rootfs", Value: "DIR[:O]", About: "run in a directory, no image; :O leaves the directory as it is", Key: "Rootfs"},
	{Name: "pull", Value: "missing|always|never", About: "when to pull the image (default missing: when the image isn't here)", Key: "Pull"},
	{Name: "require-digest", About: "run only an image that is named with its digest"},
	{Name: "platform", Value: "OS/ARCH", About: "platform of the image; it must be this machine's own"},
	{Name: "quiet", Short: 'q', About: "print nothing while an image is pulled", Left: "images are pulled before the unit starts", Quiet: true},
	{Name: "label", Short: 'l', Value: "NAME[=VALUE]", About: "set a label on the container; see ps --filter label=", Key: "Label"},
	{Name: "label-file", Value: "FILE", About: "labels from a file, one per line"},
	{Name: "annotation", Value: "NAME=VALUE", About: "the same as a label", Key: "Annotation"},
	{Name: "cidfile", Value: "FILE", About: "write the container's id to a new file", Left: mainPID},
	{Name: "hostname", Short: 'h', Value: "NAME", About: "host name in the container", Key: "HostName"},
	{Name: "domainname", Value: "DOMAIN", Why: "write it into --hostname, as NAME.DOMAIN"},

	// What it runs, and as whom.
	{Name: "entrypoint", Value: "PROGRAM", About: "override the image's entrypoint", Key: "Entrypoint"},
	{Name: "workdir", Short: 'w', Value: "DIR", About: "working directory in the container", Key: "WorkingDir"},
	{Name: "user", Short: 'u', Value: "USER[:GROUP]", About: "user and group, by number or by name in the container", Key: "User"},
	{Name: "group-add", Value: "GROUP", About: "add a supplementary group", Key: "GroupAdd"},
	{Name: "env", Short: 'e', Value: "NAME[=VALUE]", About: "set a variable; without a value, copy it from nsrun's environment", Key: "Environment"},
	{Name: "env-file", Value: "FILE", About: "set variables from a file, one per line", Key: "EnvironmentFile"},
	{Name: "env-host", About: "pass on all variables that nsrun has; the image's variables take precedence", Key: "EnvironmentHost"},
	{Name: "tz", Value: "ZONE", About: "time zone, such as Europe/Berlin; local: the machine's", Key: "Timezone"},
	{Name: "init", About: "run a small init process that reaps children and forwards signals", Key: "RunInit"},
	{Name: "interactive", Short: 'i', About: "pass standard input to the command", Left: terminal},
	{Name: "tty", Short: 't', About: "allocate a terminal in the container; in a unit, where output goes to the journal, it does nothing", Left: terminal},
	{Name: "detach", Short: 'd', About: "accepted only in a unit's ExecStart=, where it has no effect", Left: "a unit is in the background anyway"},
	{Name: "attach", Short: 'a', Value: "STREAM", About: "no effect: output always goes to nsrun's output", Check: checkAttach, Left: journal},
	{Name: "detach-keys", Value: "KEYS", Why: "there are no terminals to detach from", Fix: "leave it out", Left: terminal, Quiet: true},
	{Name: "sig-proxy", Why: "signals are always forwarded", Fix: "leave it out", Left: anyway, Quiet: true},
	{Name: "stop-signal", Value: "SIGNAL", About: "the signal that stop sends (default TERM)", Key: "StopSignal"},
	{Name: "stop-timeout", Value: "SECONDS", About: "how long stop waits before it kills (default 10)", Key: "StopTimeout"},
	{Name: "sdnotify", Value: "conmon|container|healthy", About: "when systemd gets READY=1: when the program starts (default), when it sends that itself, or after the first successful health check", Check: checkSdnotify, Key: "Notify"},
	{Name: "restart", Value: "POLICY", About: "no (the default), on-failure or always", Check: checkRestart, Setting: "Restart"},

	// Its file systems.
	{Name: "volume", Short: 'v', Value: "FROM:TO[:ro]", About: "bind a directory or file of the machine, or a named volume", Check: checkVolume, Key: "Volume"},
	{Name: "mount", Value: "type=…,…", About: "add a mount: bind, volume, image or tmpfs, with source=, target=, readonly", Check: checkMount, Key: "Mount"},
	{Name: "volumes-from", Value: "NAME[:ro]", About: "mount all volumes of another container"},
	{Name: "tmpfs", Value: "DIR[:OPTIONS]", About: "an empty directory in memory (size=, mode=, exec)", Check: checkTmpfs, Key: "Tmpfs"},
	{Name: "read-only", About: "make the root read-only", Key: "ReadOnly"},
	{Name: "read-only-tmpfs", About: "with --read-only: have /run, /tmp and /var/tmp in memory", Key: "ReadOnlyTmpfs"},
	{Name: "shm-size", Value: "SIZE", About: "size of /dev/shm (default 64m)", Check: checkSize, Key: "ShmSize"},
	{Name: "device", Value: "FROM[:TO][:r]", About: "a device of the machine, or a CDI name; r: read-only; -FROM: only if it exists", Check: checkDevice, Key: "AddDevice"},
	{Name: "device-cgroup-rule", Value: "RULE", Why: "name the device: --device", Fix: "the unit's DeviceAllow= says what else it may use"},
	{Name: "gpus", Value: "GPUS", About: "GPUs by their CDI files: all, a count, or device=0,1 (not tested with a real GPU)", Check: checkGPUs},
	{Name: "storage-opt", Value: "OPTION", Why: "all of a container is on one file system", Fix: "bind a bigger one with --volume"},
	{Name: "image-volume", Value: "MODE", Why: "an image's volumes become anonymous volumes of the container, as in docker", Fix: "leave it out", Left: "an image's volumes are the container's own"},
	{Name: "volume-driver", Value: "DRIVER", Why: "volumes are directories of this machine", Fix: "mount the driver's storage with a .mount unit, and bind that directory"},

	// Its network.
	{Name: "network", Also: "net", Value: "NETWORK", About: "bridge (default for root if possible) or the name of one of nsrun network create, several times for several, each with [:ip=…,ip6=…,mac=…,alias=…]; none: loopback only, host: the machine's, container:NAME: another's, ns:PATH", Key: "Network"},
	{Name: "publish", Short: 'p', Value: "[[IP:]PORT:]PORT", About: "publish a port of the container on the machine; also 80-90 and /udp; without the machine's PORT: a free one", Check: checkPort, Key: "PublishPort"},
	{Name: "publish-all", Short: 'P', About: "publish each port that the image or --expose names, at a free port"},
	{Name: "expose", Value: "PORT[/udp]", About: "declare a port that the program listens on; see -P and ps", Key: "ExposeHostPort"},
	{Name: "ip", Value: "ADDRESS", About: "its address on the network", Key: "IP"},
	{Name: "ip6", Value: "ADDRESS", About: "its IPv6 address there", Key: "IP6"},
	{Name: "mac-address", Value: "ADDRESS", About: "its hardware address there"},
	{Name: "network-alias", Also: "net-alias", Value: "NAME", About: "an additional name for the container on its networks", Key: "NetworkAlias"},
	{Name: "link", Value: "NAME[:ALIAS]", About: "write that container's present address into /etc/hosts"},
	{Name: "link-local-ip", Value: "ADDRESS", Why: "a container has one address on the bridge: --ip"},
	{Name: "add-host", Value: "NAME:ADDRESS", About: "a line for /etc/hosts; host-gateway stands for the machine's address", Check: checkHost, Key: "AddHost"},
	{Name: "dns", Value: "ADDRESS", About: "use this name server, not the machine's", Key: "DNS"},
	{Name: "dns-search", Value: "DOMAIN", About: "search domain for names without a dot; . for none", Key: "DNSSearch"},
	{Name: "dns-option", Also: "dns-opt", Value: "OPTION", About: "option of resolv.conf(5)", Key: "DNSOption"},

	// What it shares with the machine, and what it may do.
	{Name: "privileged", Why: "there are no privileged containers", Fix: "name what it needs: --cap-add, --device, --volume, --userns=host"},
	{Name: "cap-add", Value: "NAME", About: "keep a capability", Key: "AddCapability"},
	{Name: "cap-drop", Value: "NAME", About: "drop a capability; ALL", Key: "DropCapability"},
	{Name: "security-opt", Value: "OPTION[=VALUE]", About: "seccomp=unconfined|FILE, no-new-privileges[=false], apparmor=NAME, mask=PATH, unmask=ALL|PATH"},
	{Name: "userns", Value: "host", About: "host: root inside is root outside", Key: "UserNS"},
	{Name: "uidmap", Value: "MAP", Why: ownIDs, Fix: ownIDsFix, Key: "UIDMap"},
	{Name: "gidmap", Value: "MAP", Why: ownIDs, Fix: ownIDsFix, Key: "GIDMap"},
	{Name: "subuidname", Value: "NAME", Why: ownIDs, Fix: ownIDsFix, Key: "SubUIDMap"},
	{Name: "subgidname", Value: "NAME", Why: ownIDs, Fix: ownIDsFix, Key: "SubGIDMap"},
	{Name: "sysctl", Value: "NAME=VALUE", About: "set net.*, fs.mqueue.* or shared memory's kernel.* for the container", Key: "Sysctl"},
	{Name: "ipc", Value: "private|none|host|container:NAME", About: "shared memory and queues: its own (default), no /dev/shm, the machine's, or another's, whose ids it then shares"},
	{Name: "uts", Value: "host", About: "host: the machine's host name"},
	{Name: "cgroupns", Value: "private|host", About: "host: see the machine's whole tree of cgroups"},
	{Name: "pid", Value: "MODE", Check: checkPID},
	{Name: "systemd", Value: "true|false|always", About: "give the program what systemd needs to boot: always, or never (default: when it is an init)", Check: checkSystemd},
	{Name: "ulimit", Value: "NAME=SOFT[:HARD]", About: "a limit of setrlimit(2), such as nofile=1024:4096 (default: the unit's)", Setting: "Limit"},
	{Name: "oom-score-adj", Value: "N", About: "how likely the kernel is to kill it when memory runs out, -1000 to 1000", Setting: "OOMScoreAdjust"},
	{Name: "oom-kill-disable", Why: set + "ManagedOOMPreference= or OOMPolicy=" + inUnit, Left: "see OOMPolicy= in systemd.service(5)"},
	{Name: "explain", About: "print every step and do nothing", Left: "clusterctl convert does nothing else", Quiet: true},

	// What the unit's cgroup is for.
	{Name: "cgroup-conf", Value: "NAME=VALUE", Why: set + "MemoryHigh=, MemorySwapMax= and similar settings" + inUnit, Left: "write MemoryHigh=, MemorySwapMax= and similar settings in [Service]"},
	{Name: "memory", Short: 'm', Value: "SIZE", About: "at most this much memory, such as 512m", Why: set + "MemoryMax=" + inUnit, Setting: "MemoryMax"},
	{Name: "memory-reservation", Value: "SIZE", About: "memory reserved for it when the machine runs short", Why: set + "MemoryLow=" + inUnit, Setting: "MemoryLow"},
	{Name: "memory-swap", Value: "SIZE", About: "at most this much memory and swap together; -1: no limit", Why: set + "MemorySwapMax=" + inUnit, Setting: "MemorySwapMax"},
	{Name: "memory-swappiness", Value: "N", Why: set + "MemorySwapMax=" + inUnit, Left: "there is no such limit"},
	{Name: "kernel-memory", Value: "SIZE", Why: set + "MemoryMax=" + inUnit, Left: "there is no such limit"},
	{Name: "cpus", Value: "NUMBER", About: "at most this many processors, such as 1.5", Why: cpu, Setting: "CPUQuota"},
	{Name: "cpu-shares", Short: 'c', Value: "N", About: "its relative CPU weight; the usual weight is 1024", Why: cpu, Setting: "CPUWeight"},
	{Name: "cpu-quota", Value: "N", Why: cpu, Setting: "CPUQuota"},
	{Name: "cpu-period", Value: "N", Why: cpu, Setting: "CPUQuota"},
	{Name: "cpu-rt-period", Value: "N", Why: cpu},
	{Name: "cpu-rt-runtime", Value: "N", Why: cpu},
	{Name: "cpu-count", Value: "N", Why: cpu},
	{Name: "cpu-percent", Value: "N", Why: cpu},
	{Name: "cpuset-cpus", Value: "CPUS", About: "run on these processors only, such as 0-3", Why: set + "AllowedCPUs=" + inUnit, Setting: "AllowedCPUs"},
	{Name: "cpuset-mems", Value: "NODES", Why: set + "AllowedMemoryNodes=" + inUnit, Setting: "AllowedMemoryNodes"},
	{Name: "pids-limit", Value: "N", About: "at most this many processes and threads", Why: set + "TasksMax=" + inUnit, Setting: "TasksMax"},
	{Name: "cgroup-parent", Value: "SLICE", Why: set + "Slice=" + inUnit, Setting: "Slice"},
	{Name: "blkio-weight", Value: "N", About: "its relative I/O weight, 10 to 1000", Why: set + "IOWeight=" + inUnit, Setting: "IOWeight"},
	{Name: "blkio-weight-device", Value: "DEVICE:N", Why: set + "IODeviceWeight=" + inUnit, Setting: "IODeviceWeight"},
	{Name: "device-read-bps", Value: "DEVICE:SIZE", Why: set + "IOReadBandwidthMax=" + inUnit, Setting: "IOReadBandwidthMax"},
	{Name: "device-read-iops", Value: "DEVICE:N", Why: set + "IOReadIOPSMax=" + inUnit, Setting: "IOReadIOPSMax"},
	{Name: "device-write-bps", Value: "DEVICE:SIZE", Why: set + "IOWriteBandwidthMax=" + inUnit, Setting: "IOWriteBandwidthMax"},
	{Name: "device-write-iops", Value: "DEVICE:N", Why: set + "IOWriteIOPSMax=" + inUnit, Setting: "IOWriteIOPSMax"},
	{Name: "log-driver", Value: "DRIVER", Check: checkLogDriver, Setting: "StandardOutput"},
	{Name: "log-opt", Value: "OPTION", Check: checkLogOption, Setting: "SyslogIdentifier"},
	{Name: "cgroups", Value: "MODE", Check: checkCgroups, Left: "a container is in its unit's cgroup", Quiet: true},

	// Health, secrets and pods.
	{Name: "health-cmd", Value: "COMMAND", About: "run this in the container to see whether it is healthy; none: no check, not even the image's", Key: "HealthCmd"},
	{Name: "health-interval", Value: "TIME", About: "time between checks (default 30s); disable: only by nsrun healthcheck run", Key: "HealthInterval"},
	{Name: "health-timeout", Value: "TIME", About: "time after which a check is killed and fails (default 30s)", Key: "HealthTimeout"},
	{Name: "health-retries", Value: "N", About: "number of failures in a row that make it unhealthy (default 3)", Key: "HealthRetries"},
	{Name: "health-start-period", Value: "TIME", About: "how long failures don't count after the start", Key: "HealthStartPeriod"},
	{Name: "health-start-interval", Value: "TIME", About: "maximum time between checks during the start period (default 5s)"},
	{Name: "health-on-failure", Value: "none|kill|restart|stop", About: "what to do with an unhealthy container (default none)", Key: "HealthOnFailure"},
	{Name: "health-startup-cmd", Value: "COMMAND", About: "run this check until it succeeds, and then the regular check", Key: "HealthStartupCmd"},
	{Name: "health-startup-interval", Value: "TIME", Key: "HealthStartupInterval"},
	{Name: "health-startup-timeout", Value: "TIME", Key: "HealthStartupTimeout"},
	{Name: "health-startup-retries", Value: "N", About: "restart the container after this many failed startup checks (default: never)", Key: "HealthStartupRetries"},
	{Name: "health-startup-success", Value: "N", Key: "HealthStartupSuccess"},
	{Name: "health-log-destination", Value: "local", Key: "HealthLogDestination"},
	{Name: "health-max-log-count", Value: "N", Key: "HealthMaxLogCount"},
	{Name: "health-max-log-size", Value: "BYTES", Key: "HealthMaxLogSize"},
	{Name: "no-healthcheck", About: "don't run the image's check"},
	{Name: "secret", Value: "NAME[,OPTION]", About: "mount a credential of the unit or the machine as /run/secrets/NAME; type=env or argument, target=, uid=, gid=, mode=", Check: checkSecret, Key: "Secret"},
	{Name: "pod", Value: "NAME", About: "share that pod's network, memory and host name", Key: "Pod"},
	{Name: "infra", About: "make a pod: it has no image and no program, and others join it with --pod", Left: "a .pod file makes one"},
	{Name: "alias", Value: "FILE.pod", About: "the name by which units refer to the pod", Left: "a pod is known by its file", Quiet: true},

	// Flags about docker and podman themselves.
	{Name: "runtime", Value: "NAME", Check: checkRuntime, Left: "there is one runtime, nsrun"},
	{Name: "disable-content-trust", Left: "images are always checked by digest", Quiet: true},
	{Name: "isolation", Value: "MODE", Why: "that is for Windows", Fix: "leave it out", Left: "that is for Windows"},
	{Name: "conmon-pidfile", Value: "FILE", Left: mainPID, Quiet: true},
	{Name: "pidfile", Value: "FILE", Why: "systemd knows the container's process", Fix: "read it by systemctl show -p MainPID", Left: mainPID},
	{Name: "pod-id-file", Value: "FILE", Why: "name the pod: --pod NAME"},
	{Name: "arch", Value: "ARCH", Why: ownArch, Fix: ownArchFix, Left: "the machine's own platform is used"},
	{Name: "os", Value: "OS", Why: ownArch, Fix: ownArchFix, Left: "the machine's own platform is used"},
	{Name: "variant", Value: "VARIANT", Why: ownArch, Fix: ownArchFix, Left: "the machine's own platform is used"},
	{Name: "tls-verify", Why: "put Insecure= for that registry into /etc/nsrun/registries.conf", Fix: "leave it out", Left: "/etc/nsrun/registries.conf says that", Quiet: true},
	{Name: "authfile", Value: "FILE", Why: "logins are found where docker and podman keep them", Fix: "see nsrun login", Left: "logins are found where docker and podman keep them", Quiet: true},
	{Name: "no-hosts", Why: "a container has an /etc/hosts of its own", Fix: "leave it out"},
	{Name: "rmi", Why: "images that nothing needs are removed by nsrun image prune", Fix: "leave it out", Left: "images that nothing needs are removed anyway"},
	{Name: "http-proxy", Why: "name the variables: --env http_proxy", Key: "HttpProxy"},
}

// Find returns the flag of a name, a long one without its dashes or a letter; nil
// where none is known.
func Find(name string) *Flag {
	for i := range Flags {
		f := &Flags[i]
		if f.Name == name || len(name) == 1 && f.Short == name[0] || f.Also == name && name != "" {
			return f
		}
	}
	return nil
}

// Names are the long names of all flags.
func Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range Flags {
			if !yield(Flags[i].Name) || Flags[i].Also != "" && !yield(Flags[i].Also) {
				return
			}
		}
	}
}

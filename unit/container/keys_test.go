package container

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

// flagsOf are the flags that keys result in, besides those that are always there.
func flagsOf(t *testing.T, r *Rendered) string {
	t.Helper()
	_, text, _ := strings.Cut(below(t, r), "nsrun run \\\n")
	text, _, _ = strings.Cut(text, "\nExec")
	var flags []string
	for _, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(strings.TrimSuffix(line, `\`))
		if line != "--rm" && !strings.HasPrefix(line, "--name=") {
			flags = append(flags, line)
		}
	}
	return strings.Join(flags[:len(flags)-1], " ")
}

// TestServedKeys: what each key results in, and which errors are reported at once
// that would otherwise fail on the machine.
func TestServedKeys(t *testing.T) {
	for _, tt := range []struct{ keys, want, err string }{
		// Storage.
		{keys: "Mount=type=bind,src=/srv/a,dst=/a,ro=true,Z", want: "--mount=type=bind,src=/srv/a,dst=/a,ro=true,Z"},
		{keys: "Mount=type=bind,source=/srv/a,target=/a,rw=false,exec=no,relabel=shared,bind-propagation=rprivate", want: "--mount=type=bind,source=/srv/a,target=/a,rw=false,exec=no,relabel=shared,bind-propagation=rprivate"},
		{keys: "Mount=type=bind,source=/srv/%i,target=/a,readonly=false", want: "--mount=type=bind,source=/srv/%i,target=/a,readonly=false"},
		{keys: `Mount="type=bind,source=/srv/my web,target=/a" source=box,destination=/b`, want: `"--mount=type=bind,source=/srv/my web,target=/a" --mount=source=box,destination=/b`},
		{keys: "Mount=type=tmpfs,tmpfs-size=64m,tmpfs-mode=1777,destination=/a,exec", want: "--mount=type=tmpfs,tmpfs-size=64m,tmpfs-mode=1777,destination=/a,exec"},
		{keys: "Mount=type=tmpfs,dst=/a,size=lots", err: "Mount=type=tmpfs,dst=/a,size=lots: \"lots\" is not a size; write for example 64m or 1g"},
		{keys: "Mount=type=bind,src=/a,dst=/b,bind-propagation=shared\nAddCapability=sys_admin", err: "Mount=type=bind,src=/a,dst=/b,bind-propagation=shared: option shared: what a container mounts with SYS_ADMIN never appears"},
		{keys: "Mount=type=bind,src=/a,dst=/b,ro=maybe", err: "Mount=type=bind,src=/a,dst=/b,ro=maybe: option ro=maybe: it is neither true nor false"},
		{keys: "Mount=type=bind,src=/a,dst=/b,nosuid=false", err: "Mount=type=bind,src=/a,dst=/b,nosuid=false: option nosuid=false: it is always so; leave it out"},
		{keys: "Mount=type=image,src=a,dst=/b", want: "--mount=type=image,src=a,dst=/b"},
		{keys: "Mount=type=bind,src=./a,dst=/b", err: "Mount=./a did not come along with the unit file; submit it with clusterctl from a directory that has both, or write the whole path on the machine"},
		{keys: "Mount=type=bind,src=/a", err: "Mount=type=bind,src=/a: it does not say where in the container; write target=/DIR"},
		{keys: "Mount=type=volume,dst=/b", want: "--mount=type=volume,dst=/b"},
		{keys: "Mount=type=volume,src=data.volume,dst=/b", want: "--mount=type=volume,src=data.volume,dst=/b"},
		{keys: "Volume=/a:/b:noexec,Z Volume", err: "Volume=\"/a:/b:noexec,Z Volume\": option \"Z Volume\" is not known; there are"},
		{keys: "Volume=/a:/b:ro,noexec,z\nVolume=%h/x:/c:rw,rbind", want: "--mount=type=bind,source=/a,target=/b,readonly,noexec --mount=type=bind,source=%h/x,target=/c"},
		{keys: "Volume=/a:/b:U", want: "--mount=type=bind,source=/a,target=/b,U"},
		{keys: "Volume=/a:/b:rslave", want: "--mount=type=bind,source=/a,target=/b,bind-propagation=rslave"},
		{keys: "Volume=/a,b:/c", want: "--volume=/a,b:/c"},
		{keys: "Volume=data:/c:ro", want: "--volume=data:/c:ro"},
		{keys: "Volume=/data", want: "--volume=/data"},
		{keys: "Volume=a/b:/data", err: "Volume=a/b:/data: \"a/b\" is neither a path that begins with a slash nor the name of a volume; write /PATH:/DIR or NAME:/DIR"},
		{keys: "Volume=%t/podman/podman.sock:/run/docker.sock", err: "Volume=%t/podman/podman.sock:/run/docker.sock: /run/podman/podman.sock: would hand the container /run/podman, by which it could rule this machine; bind the directory it needs, no more"},
		{keys: "Volume=/:/rootfs:ro", err: "Volume=/:/rootfs:ro: /: would hand the container"},
		{keys: "Volume=./a:/b", err: "Volume=./a did not come along with the unit file; submit it with clusterctl from a directory that has both, or write the whole path on the machine"},
		{keys: "Volume=/a:data", err: "Volume=/a:data: data: a place in the container must begin with a slash; write /DIR"},
		{keys: "Tmpfs=/tmp:rw,size=64m,mode=1777,notmpcopyup\nTmpfs=/x", want: "--tmpfs=/tmp:rw,size=64m,mode=1777,notmpcopyup --tmpfs=/x"},
		{keys: "Tmpfs=/tmp:tmpcopyup", err: "Tmpfs=/tmp:tmpcopyup: option \"tmpcopyup\" is not supported; there are size=, mode=, uid=, gid=, ro and exec, and it is empty at the start"},
		{keys: "Tmpfs=tmp", err: "Tmpfs=tmp: tmp: a place in the container must begin with a slash; write /DIR"},
		{keys: "ShmSize=256m", want: "--shm-size=256m"},
		{keys: "ShmSize=0", err: "ShmSize=0: \"0\" is not a size; write for example 64m"},
		{keys: "AddDevice=/dev/net/tun -/dev/kvm:/dev/kvm:rw\nAddDevice=/dev/fuse:/dev/x", want: "--device=/dev/net/tun --device=-/dev/kvm:/dev/kvm:rw --device=/dev/fuse:/dev/x"},
		{keys: "AddDevice=/dev/sda:r", want: "--device=/dev/sda:r"},
		{keys: "AddDevice=vendor.com/class=all", err: "AddDevice=vendor.com/class=all: it is a name of the Container Device Interface"},
		{keys: "AddDevice=/dev/a:/dev/b:/dev/c:rw", err: "AddDevice=/dev/a:/dev/b:/dev/c:rw: it is not a device"},

		// Network and names.
		{keys: "AddHost=db:10.0.0.1\nAddHost=\"a;b:[::1]\"", want: "--add-host=db:10.0.0.1 \"--add-host=a;b:[::1]\""},
		{keys: "AddHost=db", err: "AddHost=db: it is not a name and an address; write for example db:10.0.0.1"},
		{keys: "AddHost=db:10.0.0", err: "AddHost=db:10.0.0: \"10.0.0\" is not an address"},
		{keys: "AddHost=up:host-gateway", want: "--add-host=up:host-gateway"},
		{keys: "Network=none\nAddHost=up:host-gateway", err: "AddHost=up:host-gateway does not go with Network=none: there is no way to the machine; use Network=bridge, or leave Network= out"},
		{keys: "Network=bridge\nPublishPort=8080:80\nPublishPort=127.0.0.1::53/udp\nPublishPort=%i:80\nIP=10.86.0.9\nNetworkAlias=db", want: "--network=bridge --publish=8080:80 --publish=127.0.0.1::53/udp --publish=%i:80 --ip=10.86.0.9 --network-alias=db"},
		{keys: "PublishPort=8000-8002:80-82", want: "--publish=8000-8002:80-82"},
		{keys: "PublishPort=8000-8002:80-81", err: "PublishPort=8000-8002:80-81 is not a port: 3 ports of the machine for 2 of the container; write as many; write for example 8080:80"},
		{keys: "PublishPort=[::1]:80:80", want: "--publish=[::1]:80:80"},
		{keys: "PublishPort=9:9/sctp", err: "PublishPort=9:9/sctp is not supported: there are tcp and udp on the bridge; use Network=host"},
		{keys: "Network=none\nPublishPort=80:80", err: "PublishPort=80:80 does not go with Network=none; use Network=bridge, or leave Network= out"},
		{keys: "Network=bridge:ip=10.86.0.9,mac=02:00:00:00:00:09,alias=db", want: "--network=bridge:ip=10.86.0.9,mac=02:00:00:00:00:09,alias=db"},
		{keys: "Network=bridge:name=x", err: "Network=bridge:name=x is not supported: a network has the options ip=, ip6=, mac= and alias=; write for example Network=bridge:ip=10.86.0.9"},
		{keys: "Network=container:db", want: "--network=container:db"},
		{keys: "Network=container:db\nDNS=10.0.0.1", err: "DNS= does not go with Network=container:db: names, addresses and ports are db's; say it there"},
		{keys: "Network=container:db\nSysctl=net.core.somaxconn=1", err: "Sysctl=net.core.somaxconn=1 is not supported: with Network=container:db it is the other's; set it there"},
		{keys: "Network=ns:/run/netns/x", want: "--network=ns:/run/netns/x"},
		{keys: "Network=ns:x", err: "Network=ns:x is not supported; use bridge (which it is without Network=), the name of a network, none, host, container:NAME or ns:/run/netns/NAME"},
		{keys: "Network=db.container", want: "--network=container:db.container"},
		{keys: "Network=podman\nPublishPort=8080:80", want: "--network=podman --publish=8080:80"},
		{keys: "Network=shop:ip=10.87.1.9,alias=db\nNetwork=back.network\nPublishPort=80:80\nNetworkAlias=api", want: "--network=shop:ip=10.87.1.9,alias=db --network=back.network --publish=80:80 --network-alias=api"},
		{keys: "Network=shop\nNetwork=host", err: "Network=host does not go together with Network=shop; take one of the two out"},
		{keys: "Network=db.container\nPublishPort=80:80", want: "--network=container:db.container"},
		{keys: "Network=host\nIP=10.86.0.9", err: "IP= does not go with Network=host; use Network=bridge, or leave Network= out"},
		{keys: "IP=10.86.0", err: "IP=10.86.0 is not an IPv4 address; write one of the bridge's network, such as 10.86.0.9"},
		{keys: "Network=shop\nIP6=fd00::9", want: "--network=shop --ip6=fd00::9"},
		{keys: "IP6=10.86.0.9", err: "IP6=10.86.0.9 is not an IPv6 address; write one of the network's, such as fd00:1::9"},
		{keys: "DNS=9.9.9.9\nDNS=2620:fe::fe\nDNSSearch=example.org\nDNSOption=ndots:2", want: "--dns=9.9.9.9 --dns=2620:fe::fe --dns-search=example.org --dns-option=ndots:2"},
		{keys: "DNS=none", err: "DNS=none is not an address of a name server; write for example 9.9.9.9, or leave it out for the machine's own"},
		{keys: "DNSSearch=a b", err: `DNSSearch="a b" is not one word; write a line for each`},
		{keys: "ExposeHostPort=80\nExposeHostPort=1000-1010/udp", want: "--expose=80 --expose=1000-1010/udp"},
		{keys: "ExposeHostPort=http", err: "ExposeHostPort=http is not a port; write for example 80 or 53/udp"},
		{keys: "Sysctl=net.core.somaxconn=1024 \"net.ipv4.tcp_rmem=1 2 3\"\nSysctl=kernel.shmmax=1", want: `--sysctl=net.core.somaxconn=1024 "--sysctl=net.ipv4.tcp_rmem=1 2 3" --sysctl=kernel.shmmax=1`},
		{keys: "Sysctl=vm.swappiness=1", err: "Sysctl=vm.swappiness=1 is not supported: it is the whole machine's; set it there, in /etc/sysctl.d; a container has its own net.*, fs.mqueue.* and kernel.msgmax"},
		{keys: "Sysctl=net.core.somaxconn", err: "Sysctl=net.core.somaxconn is not a setting; write for example net.core.somaxconn=1024"},
		{keys: "Network=host\nSysctl=net.core.somaxconn=1", err: "Sysctl=net.core.somaxconn=1 is not supported: with Network=host it is the machine's; set it there, in /etc/sysctl.d"},
		{keys: "Network=host\nPublishPort=80\nPublishPort=53:53/udp\nPublishPort=8000-8010", want: "--network=host --publish=80:80 --publish=53:53/udp --publish=8000-8010:8000-8010"},
		{keys: "Network=host\nPublishPort=web", err: "PublishPort=web is not a port; write for example 80 or 53/udp"},

		// Environment and identity.
		{keys: "EnvironmentHost=yes\nEnvironmentHost=", want: ""},
		{keys: "EnvironmentHost=yes", want: "--env-host"},
		{keys: "HttpProxy=true", want: "--env=http_proxy --env=HTTP_PROXY --env=https_proxy --env=HTTPS_PROXY --env=ftp_proxy --env=FTP_PROXY --env=no_proxy --env=NO_PROXY"},
		{keys: "HttpProxy=false", want: ""},
		{keys: "Timezone=Europe/Berlin", want: "--tz=Europe/Berlin"},
		{keys: "Timezone=local", want: "--tz=local"},
		{keys: "Timezone=../etc/passwd", err: "Timezone=../etc/passwd is not a time zone; write for example Europe/Berlin, or local for the machine's"},
		{keys: "GroupAdd=video\nGroupAdd=44", want: "--group-add=video --group-add=44"},
		{keys: "Label=tier=front \"note=two words\"\nLabel=odd", want: `--label=tier=front "--label=note=two words" --label=odd`},
		{keys: "Label==x", err: "Label==x names no label; write NAME=value"},
		{keys: "Annotation=a=b", want: "--annotation=a=b"},
		{keys: "AutoUpdate=registry", want: "--label=io.containers.autoupdate=registry"},
		{keys: "AutoUpdate=daily", err: "AutoUpdate=daily is not supported; write registry or local, or leave it out"},
		{keys: "AppArmor=unconfined\nRetry=3\nRetryDelay=5s", want: ""},
		{keys: "AppArmor=mine", want: "--security-opt=apparmor=mine"},
		{keys: "AppArmor=a b", err: `AppArmor="a b" names no profile; write that of one the machine has loaded, or unconfined`},
		{keys: "NoNewPrivileges=on", want: "--security-opt=no-new-privileges"},
		{keys: "NoNewPrivileges=false", want: "--security-opt=no-new-privileges=false"},
		{keys: "NoNewPrivileges=perhaps", err: "NoNewPrivileges=perhaps is neither yes nor no"},
		{keys: "SeccompProfile=unconfined", want: "--security-opt=seccomp=unconfined"},
		{keys: "SeccompProfile=builtin", want: ""},
		{keys: "SeccompProfile=/etc/nsrun/web.json", want: "--security-opt=seccomp=/etc/nsrun/web.json"},
		{keys: "SeccompProfile=web.json", err: "SeccompProfile=web.json did not come along with the unit file; submit it with clusterctl from a directory that has both, or write the whole path on the machine"},
		{keys: `Mask=/proc/cpuinfo\:/sys/module`, want: "--security-opt=mask=/proc/cpuinfo:/sys/module"},
		{keys: "Mask=/proc/cpuinfo:/etc/shadow", err: "Mask=/etc/shadow can't be hidden so: it is not below /proc or /sys; cover it with something empty"},
		{keys: "Mask=/proc/../etc", err: "Mask=/proc/../etc can't be hidden so"},
		{keys: "Unmask=ALL", want: "--security-opt=unmask=ALL"},
		{keys: "Unmask=/proc/ac*:/sys/firmware", want: "--security-opt=unmask=/proc/ac*:/sys/firmware"},
		{keys: "Unmask=acpi", err: "Unmask=acpi is not a path; write ALL, or paths such as /proc/acpi"},
		{keys: "Retry=often", err: "Retry=often is not a number; write one, or leave it out"},
		{keys: "RunInit=yes", want: "--init"},
		{keys: "RunInit=no", want: ""},
		{keys: "ReloadCmd=/bin/reload\nReloadSignal=HUP", err: "ReloadSignal= (line 4) and ReloadCmd= (line 3) both say how to reload; keep one of them"},

		// The process.
		{keys: "WorkingDir=/srv/a b", want: `"--workdir=/srv/a b"`},
		{keys: "WorkingDir=%S/x", want: "--workdir=%S/x"},
		{keys: "WorkingDir=a", err: "WorkingDir=a is not an absolute path in the container; write /DIR"},
		{keys: "HostName=web-1.example", want: "--hostname=web-1.example"},
		{keys: "HostName=%H", want: "--hostname=%H"},
		{keys: "HostName=a b", err: `HostName="a b" is not a host name; write letters, digits, - and dots, 64 at most`},
		{keys: "HostName=a#b", err: "HostName=a#b is not a host name"},
		{keys: "HostName=" + strings.Repeat("a", 65), err: `HostName="aaaa`},
		{keys: "AddCapability=cap_net_admin ALL Sys_Time $MORE\nDropCapability=all", want: "--cap-add=cap_net_admin --cap-add=ALL --cap-add=Sys_Time --cap-add=$MORE --cap-drop=all"},
		{keys: "AddCapability=NET_ADMIN,NET_RAW", want: "--cap-add=NET_ADMIN --cap-add=NET_RAW"},
		{keys: "AddCapability=NET_ADMIN FOO", err: "AddCapability=FOO is not a capability; write for example NET_ADMIN, or ALL; see capabilities(7)"},
		{keys: "DropCapability=NET-ADMIN", err: "DropCapability=NET-ADMIN is not a capability"},
		{keys: "StopSignal=SIGRTMIN+3", want: "--stop-signal=SIGRTMIN+3"},
		{keys: "StopSignal=%i", want: "--stop-signal=%i"},
		{keys: "StopSignal=SIGFOO", err: "StopSignal=SIGFOO is not a signal; write a name such as SIGTERM, or a number up to 64; see signal(7)"},
		{keys: "ReloadSignal=65", err: "ReloadSignal=65 is not a signal"},
		{keys: "User=1:2:3", err: "User=1:2:3 is not a user; write USER, or USER:GROUP, each a name or a number"},
		{keys: "User=www:", err: "User=www: is not a user"},
		{keys: "User=www\nGroup=a:b", err: "Group=a:b names no group"},
		{keys: "User=0:70000", err: "User=: 70000 is not an id that a container has; write a number below 65536, or give up its own range of ids: UserNS=host"},
		{keys: "User=0\nGroup=65536", err: "Group=: 65536 is not an id that a container has"},
		{keys: "User=70000:80000\nGroupAdd=90000\nUserNS=host", want: "--user=70000:80000 --group-add=90000 --userns=host"},
		{keys: "GroupAdd=65535\nUser=70000\nNetwork=host", want: "--group-add=65535 --user=70000 --network=host"},
		{keys: "GroupAdd=99999999", err: "GroupAdd=: 99999999 is not an id that a container has"},
		{keys: "GroupAdd=9999999999\nUserNS=host", err: "GroupAdd=: 9999999999 is not an id that a container has; write a number below 65536"},

		// podman's own flags.
		{keys: "PodmanArgs=--hostname=x --shm-size 128m -v %t/x:/x --init", want: "--hostname=x --shm-size=128m --volume=%t/x:/x --init"},
		{keys: "PodmanArgs=-v /var/run/docker.sock:/x", err: "PodmanArgs=: -v: /var/run/docker.sock: would hand the container /run/docker"},
		{keys: "PodmanArgs=--name xy", want: ""},
		{keys: "PodmanArgs=--frob", err: "PodmanArgs=: --frob: no flag of podman run's that is known here; take it out"},
		{keys: "PodmanArgs=--privileged", err: "PodmanArgs=: --privileged: there are no privileged containers; name what it needs"},
		{keys: "PodmanArgs=stray", err: "PodmanArgs=stray is not a flag; write it as --flag=value"},
	} {
		r, err := render(t, "a.service", "[Container]\nImage=image\n"+tt.keys+"\n")
		got := ""
		if err == nil {
			got = flagsOf(t, r)
		} else if got = err.Error(); !strings.HasPrefix(got, "a.service:3: "+tt.err) && !strings.HasPrefix(got, "a.service:4: "+tt.err) || tt.err == "" {
			t.Errorf("%s: %s\nwant %s", tt.keys, got, tt.err)
			continue
		}
		if err == nil && (got != tt.want || tt.err != "") {
			t.Errorf("%s: %s\nwant %s%s", tt.keys, got, tt.want, tt.err)
		}
	}
}

func TestKeysOfTheService(t *testing.T) {
	for _, tt := range []struct{ text, want, notes string }{
		{"Notify=yes\n", "NotifyAccess=all\n", ""},
		{"LogDriver=k8s-file\nLogOpt=max-size=1m\n", "", "a.service:3: LogDriver=k8s-file is left out; what it prints is in the journal: clusterctl journal a.service\na.service:4: LogOpt=max-size=1m is left out; the journal bounds its size itself: SystemMaxUse= in journald.conf; it is searched by SyslogIdentifier= in [Service]"},
		{"GroupAdd=keep-groups\n", "", "a.service:3: GroupAdd=keep-groups is left out; a unit's container starts as root, which is in no other group; name those it needs by their numbers"},
		{"LogDriver=none\n", "StandardOutput=null\n", ""},
		{"LogOpt=tag=web\n", "SyslogIdentifier=web\n", ""},
		{"PodmanArgs=--cpus 1.5 --memory=1g\nPodmanArgs=--oom-score-adj=5\n", "CPUQuota=150%\nMemoryMax=1G\nOOMScoreAdjust=5\n", ""},
		{"PodmanArgs=-t\n", "", "a.service:3: PodmanArgs=: -t is left out; a unit has no terminal"},
		{"Environment=LOGLEVEL:info A=1\n", "", `a.service:3: Environment=: LOGLEVEL:info is left out: it is neither NAME=value nor the name of a variable; put quotes around a value with white space in it: "NAME=a b"`},
		{"Environment=extra=--o:a=false --o:b=true\n", "--env=extra=--o:a=false", `a.service:3: Environment=: --o:b=true is taken for a variable of its own; put quotes around a value with white space in it: "NAME=a b"`},
		{"Environment=1x=2\n", "--env=1x=2", ""},
		{"Exec=\"--one\"\nExec=\"--two\"\n", " --two\n", "a.service:4: Exec= takes the place of the one in line 3; keep one of them"},
		{"User=a\nUser=b\n", "--user=b", "a.service:4: User= takes the place of the one in line 3; keep one of them"},
		{"ServiceName=other\n", "", "a.service:3: ServiceName= is left out; the unit is called a.service, after its file"},
		{"Volume=/sys:/sys:ro\n", "", "a.service:3: Volume=/sys:/sys:ro is left out; a container has a view of /sys of its own"},
		{"Retry=3\n", "", "a.service:3: Retry= is left out; a pull that fails is tried again anyway, until it is done or the unit is not wanted any more"},
	} {
		r, err := render(t, "a.service", "[Container]\nImage=image\n"+tt.text+"Network=none\n")
		if err != nil {
			t.Fatal(err)
		}
		got := below(t, r)
		if !strings.Contains(got, tt.want) || strings.Count(got, "NotifyAccess=")+strings.Count(got, "SyslogIdentifier=") != 2 {
			t.Errorf("%s: got\n%s\nwant in it\n%s", tt.text, got, tt.want)
		}
		if notes := strings.Join(r.Notes, "\n"); notes != tt.notes {
			t.Errorf("%s: notes %q, want %q", tt.text, notes, tt.notes)
		}
	}
}

// TestSyntax: how lines are written, of which podman and systemd allow much.
func TestSyntax(t *testing.T) {
	for _, tt := range []struct{ name, unit, text, want, err string }{
		{name: "a line that goes on", text: "[Container]\nImage=\\\n  image\nEnvironment=A=1 \\\n# in between\n  B=2\n", want: "--env=A=1 --env=B=2"},
		{name: "repeated keys add up, but for those of which there is one", text: "[Container]\nImage=image\nVolume=/a:/a\nVolume=/b:/b\nHostName=x\nHostName=y\n", want: "--mount=type=bind,source=/a,target=/a --mount=type=bind,source=/b,target=/b --hostname=y"},
		{name: "an empty one takes back", text: "[Container]\nImage=image\nVolume=/a:/a\nVolume=\nVolume=/b:/b\nMount=type=frob\nMount=\nHostName=x\nHostName=\n", want: "--mount=type=bind,source=/b,target=/b"},
		{name: "two sections are one", text: "[Container]\nImage=image\n[Service]\nRestart=always\n[Container]\nHostName=x\n", want: "--hostname=x"},
		{name: "quotes and escapes", text: "[Container]\nImage=\"image\"\nHostName='x'\nEnvironment='A=a \"b\"' \"B=\\x41\" C=d\\se\n", want: `"--env=A=a \"b\"" --env=B=A "--env=C=d e"`, err: ""},
		{name: "returns at the ends of lines, and the mark that Windows begins a file with", text: "\ufeff[Container]\r\nImage=image\r\nHostName=x\r\nEnvironment=A=1 \\\r\n  B=2\r\n", want: "--hostname=x --env=A=1 --env=B=2"},
		{name: "a comment that ends in a backslash goes no further", text: "# note \\\n[Container]\nImage=image\n# C:\\\nHostName=x\n", want: "--hostname=x"},
		{name: "a template", unit: "web@.container", text: "[Container]\nImage=image:%i\nVolume=/srv/%i:/data\nEnvironment=ME=%i\n", want: "--volume=/srv/%i:/data --env=ME=%i"},
		{name: "an instance of a template", unit: "web@7.container", text: "[Container]\nImage=image:%i\nPull=always\nHostName=%p-%i\n", want: "--hostname=%p-%i"},
		{name: "what Quadlet says of itself, and of starting", text: "[Unit]\nAfter=a.service\n[Container]\nImage=image\n[Quadlet]\nDefaultDependencies=false\n[Install]\nWantedBy=default.target\n", want: ""},
		{name: "errors stand where the user wrote them, in a line that goes on, too", text: "\ufeff# x\r\n[Container]\r\nImage=image\r\nTmpfs=\\\r\n  frob\r\nVolmue=/a:/b\r\n", err: "web.container:4: Tmpfs=frob: frob: a place in the container must begin with a slash; write /DIR\nweb.container:6: [Container] has no key Volmue=; did you mean Volume=?"},
		{name: "spaces about names and signs", text: "[Container]\n Image = image\nHostName =  x \n", want: "--hostname=x"},
		{name: "lower case is another key", text: "[Container]\nImage=image\nvolume=/a:/b\n", err: "web.container:3: [Container] has no key volume=; did you mean Volume=?"},
		{name: "the section misspelt", text: "[container]\nImage=image\n", err: "web.container: it has no [Container] section; write [Container], not [container]"},
	} {
		name := tt.unit
		if name == "" {
			name = "web.container"
		}
		r, err := render(t, name, tt.text)
		if err != nil {
			if tt.err == "" || !strings.HasPrefix(err.Error(), tt.err) {
				t.Errorf("%s: %v, want %s", tt.name, err, tt.err)
			}
			continue
		}
		if got := flagsOf(t, r); tt.err != "" || got != tt.want && !strings.HasSuffix(got, tt.want) {
			t.Errorf("%s: got %s, want %s%s", tt.name, got, tt.want, tt.err)
		}
		if src, ok := Source(r.Text); !ok || string(src) != tt.text {
			t.Errorf("%s: the source is %q, %t", tt.name, src, ok)
		}
	}
}

// whole are files as people have them for podman.
var whole = map[string]string{
	"notes.container": `[Unit]
Description=Notes for the whole office
Documentation=https://notes.example
After=network-online.target
Wants=network-online.target

[Container]
ContainerName=notes
Image=registry.example/notes:4
AutoUpdate=registry
Exec=serve --listen :8070
Environment=LANG=C.UTF-8 "BANNER=Write it down"
EnvironmentFile=/etc/notes/env
Network=host
PublishPort=8070:8070/tcp
Volume=notes-data:/var/lib/notes:Z
Volume=/etc/notes:/etc/notes:ro,z
Mount=type=tmpfs,destination=/var/cache/notes,tmpfs-size=128m
Tmpfs=/tmp
Timezone=local
ShmSize=128m
User=1000
Group=1000
GroupAdd=44
Label=office.example/owner=library
DropCapability=all
AddCapability=NET_BIND_SERVICE
NoNewPrivileges=true
ReadOnly=true
LogDriver=journald
Memory=300m
PidsLimit=200
Ulimit=nofile=4096:8192
StopTimeout=20
StopSignal=SIGTERM

[Service]
Restart=on-failure
RestartSec=3
TimeoutStartSec=300
ExecStartPre=/usr/bin/test -d /etc/notes
ExecStopPost=/usr/bin/logger notes ended
Environment=TAG=stable

[Install]
WantedBy=multi-user.target default.target
`,
	"worker@.container": `# One for each queue.
[Unit]
Description=Worker for queue %i
PartOf=workers.target

[Container]
Image=registry.example/worker:1.2
Entrypoint=["/usr/bin/worker", "--verbose"]
Exec=--queue %i
EnvironmentHost=true
Network=none
Sysctl=net.core.somaxconn=1024
AddHost=db:192.0.2.7
RunInit=false
AddDevice=-/dev/fuse
Notify=true
SecurityLabelDisable=true

[Service]
Type=notify
Environment=LEVEL=debug
WatchdogSec=30
Restart=always

[Quadlet]
DefaultDependencies=false
`,
}

// TestWholeFiles: they work unchanged, and say to placement what they need.
func TestWholeFiles(t *testing.T) {
	for file, src := range whole {
		name, ok := ServiceName(file)
		if !ok {
			t.Fatal(file)
		}
		l, err := Load(name, []byte(src))
		if err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		if problems := Check(name, must(t, name, src), unit.CheckOptions{}); unit.Errors(problems) != nil {
			t.Errorf("%s: %v", file, problems)
		}
		for _, key := range []string{"Restart", "RestartSec", "TimeoutStartSec", "ExecStopPost", "Environment", "WatchdogSec", "Type"} {
			if was := must(t, name, src).Values("Service", key); len(was) > 0 && !slices.Equal(was, l.File.Values("Service", key)) {
				t.Errorf("%s: [Service] %s= is not what it was:\n%s", file, key, l.Text)
			}
		}
	}
	l, err := Load("notes.service", []byte(whole["notes.container"]))
	if err != nil {
		t.Fatal(err)
	}
	if pre := l.File.Values("Service", "ExecStartPre"); len(pre) != 2 || pre[0].Text != "/usr/bin/test -d /etc/notes" {
		t.Errorf("the user's own ExecStartPre= comes first: %v", pre)
	}
	ports := l.File.Ports("notes.service")
	if len(ports) != 1 || ports[0].String() != "8070/tcp" {
		t.Errorf("ports %v, want 8070/tcp", ports)
	}
	needs, err := l.File.Resources("notes.service")
	if err != nil || needs.Memory.Amount != 300<<20 || needs.Tasks.Amount != 200 || l.Line(needs.Memory.Line) != 31 {
		t.Errorf("needs %+v, memory in line %d, %v", needs, l.Line(needs.Memory.Line), err)
	}
}

func must(t *testing.T, name unit.Name, src string) *unit.File {
	t.Helper()
	f, err := unit.Parse(string(name), []byte(src))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestLoad(t *testing.T) {
	for _, tt := range []struct{ name, src, ports, memory string }{
		{"a plain unit", "[Service]\nExecStart=/usr/bin/nsrun run --net=host -p 80:80 a\nMemoryMax=1M\n", "80/tcp", "1048576"},
		{"a port", "[Container]\nImage=a\nNetwork=host\nPublishPort=8080\nMemory=1m\n", "8080/tcp", "1048576"},
		{"several, behind a flag that takes no value", "[Container]\nImage=a\nNetwork=host\nEnvironmentHost=yes\nReadOnly=yes\nPublishPort=53:53/udp\nPublishPort=8000-8001\n", "53/udp 8000-8001/tcp", "any"},
		{"none", "[Container]\nImage=a\nNetwork=none\nExec=-p 80:80\n", "", "any"},
		{"what the unit itself says is needed", "[Container]\nImage=a\nNetwork=none\nPodmanArgs=--memory=2m\n[X-Cluster]\nRequests=memory=1M\n", "", "2097152"},
	} {
		l, err := Load("a.service", []byte(tt.src))
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		var ports []string
		for _, p := range l.File.Ports("a.service") {
			ports = append(ports, p.String())
		}
		needs, err := l.File.Resources("a.service")
		if got := strings.Join(ports, " "); err != nil || got != tt.ports || needs.Memory.String() != tt.memory {
			t.Errorf("%s: ports %s, memory %s, %v; want %s, %s", tt.name, got, needs.Memory, err, tt.ports, tt.memory)
		}
	}
	if _, err := Load("a.service", []byte("[Container]\nFrob=1\n")); err == nil || !strings.Contains(err.Error(), "a.service:2: ") {
		t.Errorf("error %v, want the user's line", err)
	}
	if _, err := Load("a.service", []byte("frob")); err == nil {
		t.Error("no error")
	}
}

package container

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
)

// flagsOf are the flags that keys result in, besides those that are always there.
func flagsOf(t *testing.T, r *Rendered) string {
	t.Helper()
	_, text, _ := strings.Cut(below(t, r), "nsrun run --replace \\\n")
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
		{keys: "Mount=type=tmpfs,dst=/a,size=lots", err: "pin:not-size Mount=type=tmpfs,dst=/a,size=lots lots 64m"},
		{keys: "Mount=type=bind,src=/a,dst=/b,bind-propagation=shared\nAddCapability=sys_admin", err: "pin:what-container-mounts-with-never Mount=type=bind,src=/a,dst=/b,bind-propagation=shared SYS_ADMIN"},
		{keys: "Mount=type=bind,src=/a,dst=/b,ro=maybe", err: "pin:neither-true-nor-false Mount=type=bind,src=/a,dst=/b,ro=maybe ro=maybe"},
		{keys: "Mount=type=bind,src=/a,dst=/b,nosuid=false", err: "pin:always-so Mount=type=bind,src=/a,dst=/b,nosuid=false nosuid=false"},
		{keys: "Mount=type=image,src=a,dst=/b", want: "--mount=type=image,src=a,dst=/b"},
		{keys: "Mount=type=bind,src=./a,dst=/b", err: "pin:did-not-come-along Mount=./a"},
		{keys: "Mount=type=bind,src=/a", err: "pin:does-not-say-where Mount=type=bind,src=/a target=/DIR"},
		{keys: "Mount=type=volume,dst=/b", want: "--mount=type=volume,dst=/b"},
		{keys: "Mount=type=volume,src=data.volume,dst=/b", want: "--mount=type=volume,src=data.volume,dst=/b"},
		{keys: "Volume=/a:/b:noexec,Z Volume", err: "pin:option-z-volume"},
		{keys: "Volume=/a:/b:ro,noexec,z\nVolume=%h/x:/c:rw,rbind", want: "--mount=type=bind,source=/a,target=/b,readonly,noexec --mount=type=bind,source=%h/x,target=/c"},
		{keys: "Volume=/a:/b:U", want: "--mount=type=bind,source=/a,target=/b,U"},
		{keys: "Volume=/a:/b:rslave", want: "--mount=type=bind,source=/a,target=/b,bind-propagation=rslave"},
		{keys: "Volume=/a,b:/c", want: "--volume=/a,b:/c"},
		{keys: "Volume=data:/c:ro", want: "--volume=data:/c:ro"},
		{keys: "Volume=/data", want: "--volume=/data"},
		{keys: "Volume=a/b:/data", err: "pin:neither-path-that-begins Volume=a/b:/data a/b /PATH:/DIR"},
		{keys: "Volume=%t/podman/podman.sock:/run/docker.sock", err: "pin:would-give-container /run/podman/podman.sock /run/podman"},
		{keys: "Volume=/:/rootfs:ro", err: "pin:would-give-container-2 Volume=/:/rootfs:ro"},
		{keys: "Volume=./a:/b", err: "pin:did-not-come-along-2 Volume=./a"},
		{keys: "Volume=/a:data", err: "pin:place-in-container-must-begin Volume=/a:data /DIR"},
		{keys: "Tmpfs=/tmp:rw,size=64m,mode=1777,notmpcopyup\nTmpfs=/x", want: "--tmpfs=/tmp:rw,size=64m,mode=1777,notmpcopyup --tmpfs=/x"},
		{keys: "Tmpfs=/tmp:tmpcopyup", err: "pin:option-is-not-supported Tmpfs=/tmp:tmpcopyup tmpcopyup size="},
		{keys: "Tmpfs=tmp", err: "pin:place-in-container-must-begin-2 Tmpfs=tmp /DIR"},
		{keys: "ShmSize=256m", want: "--shm-size=256m"},
		{keys: "ShmSize=0", err: "pin:not-size-2 ShmSize=0 0 64m"},
		{keys: "AddDevice=/dev/net/tun -/dev/kvm:/dev/kvm:rw\nAddDevice=/dev/fuse:/dev/x", want: "--device=/dev/net/tun --device=-/dev/kvm:/dev/kvm:rw --device=/dev/fuse:/dev/x"},
		{keys: "AddDevice=/dev/sda:r", want: "--device=/dev/sda:r"},
		{keys: "AddDevice=vendor.com/class=all", want: "--device=vendor.com/class=all"},
		{keys: "PodmanArgs=--gpus device=0,1", want: "--gpus=device=0,1"},
		{keys: "AddDevice=/dev/a:/dev/b:/dev/c:rw", err: "pin:not-device AddDevice=/dev/a:/dev/b:/dev/c:rw"},

		// Network and names.
		{keys: "AddHost=db:10.0.0.1\nAddHost=\"a;b:[::1]\"", want: "--add-host=db:10.0.0.1 \"--add-host=a;b:[::1]\""},
		{keys: "AddHost=db", err: "pin:not-name-and-address AddHost=db db:10.0.0.1"},
		{keys: "AddHost=db:10.0.0", err: "pin:not-address AddHost=db:10.0.0 10.0.0"},
		{keys: "AddHost=up:host-gateway", want: "--add-host=up:host-gateway"},
		{keys: "Network=none\nAddHost=up:host-gateway", err: "pin:does-not-go AddHost=up:host-gateway Network=none Network=bridge"},
		{keys: "Network=bridge\nPublishPort=8080:80\nPublishPort=127.0.0.1::53/udp\nPublishPort=%i:80\nIP=10.86.0.9\nNetworkAlias=db", want: "--network=bridge --publish=8080:80 --publish=127.0.0.1::53/udp --publish=%i:80 --ip=10.86.0.9 --network-alias=db"},
		{keys: "PublishPort=8000-8002:80-82", want: "--publish=8000-8002:80-82"},
		{keys: "PublishPort=8000-8002:80-81", err: "pin:not-port PublishPort=8000-8002:80-81 3 2"},
		{keys: "PublishPort=[::1]:80:80", want: "--publish=[::1]:80:80"},
		{keys: "PublishPort=9:9/sctp", err: "pin:not-supported PublishPort=9:9/sctp Network=host"},
		{keys: "PublishPort=1-4096:1-4096", want: "--publish=1-4096:1-4096"},
		{keys: "PublishPort=1-4096:1-4096\nPublishPort=53:53/udp", err: "pin:too-many-ports 53:53/udp 4096"},
		{keys: "Network=none\nPublishPort=80:80", err: "pin:does-not-go-2 PublishPort=80:80 Network=none Network=bridge"},
		{keys: "Network=bridge:ip=10.86.0.9,mac=02:00:00:00:00:09,alias=db", want: "--network=bridge:ip=10.86.0.9,mac=02:00:00:00:00:09,alias=db"},
		{keys: "Network=bridge:name=x", err: "pin:not-supported-2 Network=bridge:name=x ip= ip6= mac= alias="},
		{keys: "Network=container:db", want: "--network=container:db"},
		{keys: "Network=container:db\nDNS=10.0.0.1", err: "pin:does-not-go-3 DNS= Network=container:db db"},
		{keys: "Network=container:db\nSysctl=net.core.somaxconn=1", err: "pin:not-supported-3 Sysctl=net.core.somaxconn=1 Network=container:db"},
		{keys: "Network=ns:/run/netns/x", want: "--network=ns:/run/netns/x"},
		{keys: "Network=ns:x", err: "pin:not-supported-4 Network=ns:x Network= ns:/run/netns/NAME"},
		{keys: "Network=db.container", want: "--network=container:db.container"},
		{keys: "Network=podman\nPublishPort=8080:80", want: "--network=podman --publish=8080:80"},
		{keys: "Network=shop:ip=10.87.1.9,alias=db\nNetwork=back.network\nPublishPort=80:80\nNetworkAlias=api", want: "--network=shop:ip=10.87.1.9,alias=db --network=back.network --publish=80:80 --network-alias=api"},
		{keys: "Network=shop\nNetwork=host", err: "pin:does-not-go-together Network=host Network=shop"},
		{keys: "Network=db.container\nPublishPort=80:80", want: "--network=container:db.container"},
		{keys: "Network=host\nIP=10.86.0.9", err: "pin:does-not-go-4 IP= Network=host Network=bridge"},
		{keys: "IP=10.86.0", err: "pin:not-address-2 IP=10.86.0 IPv4 10.86.0.9"},
		{keys: "Network=shop\nIP6=fd00::9", want: "--network=shop --ip6=fd00::9"},
		{keys: "IP6=10.86.0.9", err: "pin:not-address-3 IP6=10.86.0.9 IPv6 fd00:1::9"},
		{keys: "DNS=9.9.9.9\nDNS=2620:fe::fe\nDNSSearch=example.org\nDNSOption=ndots:2", want: "--dns=9.9.9.9 --dns=2620:fe::fe --dns-search=example.org --dns-option=ndots:2"},
		{keys: "DNS=none", err: "pin:not-address-of-name-server DNS=none 9.9.9.9"},
		{keys: "DNSSearch=a b", err: "pin:b-is-not-one-word"},
		{keys: "ExposeHostPort=80\nExposeHostPort=1000-1010/udp", want: "--expose=80 --expose=1000-1010/udp"},
		{keys: "ExposeHostPort=http", err: "pin:not-port-2 ExposeHostPort=http 80 53/udp"},
		{keys: "Sysctl=net.core.somaxconn=1024 \"net.ipv4.tcp_rmem=1 2 3\"\nSysctl=kernel.shmmax=1", want: `--sysctl=net.core.somaxconn=1024 "--sysctl=net.ipv4.tcp_rmem=1 2 3" --sysctl=kernel.shmmax=1`},
		{keys: "Sysctl=vm.swappiness=1", err: "pin:not-supported-5 Sysctl=vm.swappiness=1 /etc/sysctl.d fs.mqueue.* kernel.msgmax"},
		{keys: "Sysctl=net.core.somaxconn", err: "pin:not-setting Sysctl=net.core.somaxconn net.core.somaxconn=1024"},
		{keys: "Network=host\nSysctl=net.core.somaxconn=1", err: "pin:not-supported-6 Sysctl=net.core.somaxconn=1 Network=host /etc/sysctl.d"},
		{keys: "Network=host\nPublishPort=80\nPublishPort=53:53/udp\nPublishPort=8000-8010", want: "--network=host --publish=80:80 --publish=53:53/udp --publish=8000-8010:8000-8010"},
		{keys: "Network=host\nPublishPort=web", err: "pin:not-port-3 PublishPort=web 80 53/udp"},

		// Environment and identity.
		{keys: "EnvironmentHost=yes\nEnvironmentHost=", want: ""},
		{keys: "EnvironmentHost=yes", want: "--env-host"},
		{keys: "HttpProxy=true", want: "--env=http_proxy --env=HTTP_PROXY --env=https_proxy --env=HTTPS_PROXY --env=ftp_proxy --env=FTP_PROXY --env=no_proxy --env=NO_PROXY"},
		{keys: "HttpProxy=false", want: ""},
		{keys: "Timezone=Europe/Berlin", want: "--tz=Europe/Berlin"},
		{keys: "Timezone=local", want: "--tz=local"},
		{keys: "Timezone=../etc/passwd", err: "pin:not-time-zone Timezone=../etc/passwd Europe/Berlin"},
		{keys: "GroupAdd=video\nGroupAdd=44", want: "--group-add=video --group-add=44"},
		{keys: "Label=tier=front \"note=two words\"\nLabel=odd", want: `--label=tier=front "--label=note=two words" --label=odd`},
		{keys: "Label==x", err: "pin:names-no-label Label==x NAME=value"},
		{keys: "Annotation=a=b", want: "--annotation=a=b"},
		{keys: "AutoUpdate=registry", want: "--label=io.containers.autoupdate=registry"},
		{keys: "AutoUpdate=daily", err: "pin:not-supported-7 AutoUpdate=daily"},
		{keys: "AppArmor=unconfined\nRetry=3\nRetryDelay=5s", want: "--security-opt=apparmor=unconfined"},
		{keys: "AppArmor=mine", want: "--security-opt=apparmor=mine"},
		{keys: "AppArmor=a b", err: "pin:b-names-no-profile"},
		{keys: "NoNewPrivileges=on", want: "--security-opt=no-new-privileges"},
		{keys: "NoNewPrivileges=false", want: "--security-opt=no-new-privileges=false"},
		{keys: "NoNewPrivileges=perhaps", err: "pin:neither-yes-nor NoNewPrivileges=perhaps"},
		{keys: "SeccompProfile=unconfined", want: "--security-opt=seccomp=unconfined"},
		{keys: "SeccompProfile=builtin", want: ""},
		{keys: "SeccompProfile=/etc/nsrun/web.json", want: "--security-opt=seccomp=/etc/nsrun/web.json"},
		{keys: "SeccompProfile=web.json", err: "pin:did-not-come-along-3 SeccompProfile=web.json"},
		{keys: `Mask=/proc/cpuinfo\:/sys/module`, want: "--security-opt=mask=/proc/cpuinfo:/sys/module"},
		{keys: "Mask=/proc/cpuinfo:/etc/shadow", err: "pin:cant-be-hidden Mask=/etc/shadow /proc /sys"},
		{keys: "Mask=/proc/../etc", err: "pin:cant-be-hidden-2 Mask=/proc/../etc"},
		{keys: "Unmask=ALL", want: "--security-opt=unmask=ALL"},
		{keys: "Unmask=/proc/ac*:/sys/firmware", want: "--security-opt=unmask=/proc/ac*:/sys/firmware"},
		{keys: "Unmask=acpi", err: "pin:not-path Unmask=acpi /proc/acpi"},
		{keys: "Retry=often", err: "pin:not-number Retry=often"},
		{keys: "RunInit=yes", want: "--init"},
		{keys: "RunInit=no", want: ""},
		{keys: "ReloadCmd=/bin/reload\nReloadSignal=HUP", err: "pin:line-and-line-both-say ReloadSignal= 4 ReloadCmd= 3"},

		// The process.
		{keys: "WorkingDir=/srv/a b", want: `"--workdir=/srv/a b"`},
		{keys: "WorkingDir=%S/x", want: "--workdir=%S/x"},
		{keys: "WorkingDir=a", err: "pin:not-absolute-path-in-container WorkingDir=a /DIR"},
		{keys: "HostName=web-1.example", want: "--hostname=web-1.example"},
		{keys: "HostName=%H", want: "--hostname=%H"},
		{keys: "HostName=a b", err: "pin:b-is-not-host-name 64"},
		{keys: "HostName=a#b", err: "pin:not-host-name HostName=a#b"},
		{keys: "HostName=" + strings.Repeat("a", 65), err: "pin:refused"},
		{keys: "AddCapability=cap_net_admin ALL Sys_Time $MORE\nDropCapability=all", want: "--cap-add=cap_net_admin --cap-add=ALL --cap-add=Sys_Time --cap-add=$MORE --cap-drop=all"},
		{keys: "AddCapability=NET_ADMIN,NET_RAW", want: "--cap-add=NET_ADMIN --cap-add=NET_RAW"},
		{keys: "AddCapability=NET_ADMIN FOO", err: "pin:not-capability AddCapability=FOO NET_ADMIN capabilities(7"},
		{keys: "DropCapability=NET-ADMIN", err: "pin:not-capability-2 DropCapability=NET-ADMIN"},
		{keys: "StopSignal=SIGRTMIN+3", want: "--stop-signal=SIGRTMIN+3"},
		{keys: "StopSignal=%i", want: "--stop-signal=%i"},
		{keys: "StopSignal=SIGFOO", err: "pin:not-signal StopSignal=SIGFOO 64 signal(7"},
		{keys: "ReloadSignal=65", err: "pin:not-signal-2 ReloadSignal=65"},
		{keys: "User=1:2:3", err: "pin:not-user User=1:2:3"},
		{keys: "User=www:", err: "pin:not-user-2 User=www"},
		{keys: "User=www\nGroup=a:b", err: "pin:names-no-group Group=a:b"},
		{keys: "User=0:70000", err: "pin:not-id-that-container User= 70000 65536"},
		{keys: "User=0\nGroup=65536", err: "pin:not-id-that-container-2 Group= 65536"},
		{keys: "User=70000:80000\nGroupAdd=90000\nUserNS=host", want: "--user=70000:80000 --group-add=90000 --userns=host"},
		{keys: "GroupAdd=65535\nUser=70000\nNetwork=host", want: "--group-add=65535 --user=70000 --network=host"},
		{keys: "GroupAdd=99999999", err: "pin:not-id-that-container-3 GroupAdd= 99999999"},
		{keys: "GroupAdd=9999999999\nUserNS=host", err: "pin:not-id-that-container-4 GroupAdd= 9999999999 65536"},

		// podman's own flags.
		{keys: "PodmanArgs=--hostname=x --shm-size 128m -v %t/x:/x --init", want: "--hostname=x --shm-size=128m --volume=%t/x:/x --init"},
		{keys: "PodmanArgs=-v /var/run/docker.sock:/x", err: "pin:would-give-container-3 PodmanArgs= -v /var/run/docker.sock /run/docker"},
		{keys: "PodmanArgs=--name xy", want: ""},
		{keys: "PodmanArgs=--frob", err: "pin:no-flag-of-podman-run PodmanArgs= --frob"},
		{keys: "PodmanArgs=--privileged", err: "pin:are-no-privileged-containers PodmanArgs= --privileged"},
		{keys: "PodmanArgs=stray", err: "pin:not-flag PodmanArgs=stray --flag=value"},
	} {
		r, err := render(t, "a.service", "[Container]\nImage=image\n"+tt.keys+"\n")
		got := ""
		if err == nil {
			got = flagsOf(t, r)
		} else if got = err.Error(); tt.err == "" || !golden.Equal(t, got, "a.service:3: "+tt.err) && !golden.Equal(t, got, "a.service:4: "+tt.err) {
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
		{"LogDriver=k8s-file\nLogOpt=max-size=1m\n", "", "pin:left-out a.service:3 LogDriver=k8s-file a.service:4 LogOpt=max-size=1m"},
		{"GroupAdd=keep-groups\n", "", "pin:left-out-2 a.service:3 GroupAdd=keep-groups"},
		{"LogDriver=none\n", "StandardOutput=null\n", ""},
		{"LogOpt=tag=web\n", "SyslogIdentifier=web\n", ""},
		{"PodmanArgs=--cpus 1.5 --memory=1g\nPodmanArgs=--oom-score-adj=5\n", "CPUQuota=150%\nMemoryMax=1G\nOOMScoreAdjust=5\n", ""},
		{"PodmanArgs=-t\n", "", "pin:left-out-3 a.service:3 PodmanArgs= -t"},
		{"Environment=LOGLEVEL:info A=1\n", "", "pin:left-out-4 a.service:3 Environment= NAME=value"},
		{"Environment=extra=--o:a=false --o:b=true\n", "--env=extra=--o:a=false", "pin:taken-for-variable a.service:3 Environment= --o:b=true"},
		{"Environment=1x=2\n", "--env=1x=2", ""},
		{"Exec=\"--one\"\nExec=\"--two\"\n", " --two\n", "pin:takes-place-of-one a.service:4 Exec= 3"},
		{"User=a\nUser=b\n", "--user=b", "pin:takes-place-of-one-2 a.service:4 User= 3"},
		{"ServiceName=other\n", "", "pin:left-out-5 a.service:3 ServiceName= a.service"},
		{"Volume=/sys:/sys:ro\n", "", "pin:left-out-6 a.service:3 Volume=/sys:/sys:ro /sys"},
		{"Retry=3\n", "", "pin:left-out-7 a.service:3 Retry="},
	} {
		r, err := render(t, "a.service", "[Container]\nImage=image\n"+tt.text+"Network=none\n")
		if err != nil {
			t.Fatal(err)
		}
		got := below(t, r)
		if !strings.Contains(got, tt.want) || strings.Count(got, "NotifyAccess=")+strings.Count(got, "SyslogIdentifier=") != 2 {
			t.Errorf("%s: got\n%s\nwant in it\n%s", tt.text, got, tt.want)
		}
		if notes := strings.Join(r.Notes, "\n"); !golden.Equal(t, notes, tt.notes) {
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
		{name: "errors stand where the user wrote them, in a line that goes on, too", text: "\ufeff# x\r\n[Container]\r\nImage=image\r\nTmpfs=\\\r\n  frob\r\nVolmue=/a:/b\r\n", err: "place-in-container-must-begin"},
		{name: "spaces about names and signs", text: "[Container]\n Image = image\nHostName =  x \n", want: "--hostname=x"},
		{name: "lower case is another key", text: "[Container]\nImage=image\nvolume=/a:/b\n", err: "no-key web.container:3 [Container] volume= Volume="},
		{name: "the section misspelt", text: "[container]\nImage=image\n", err: "no-section web.container [Container]"},
	} {
		name := tt.unit
		if name == "" {
			name = "web.container"
		}
		r, err := render(t, name, tt.text)
		if err != nil {
			if tt.err == "" || !golden.Matches(t, err, tt.err) {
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
	if pre := l.File.Values("Service", "ExecStartPre"); len(pre) != 1 || pre[0].Text != "/usr/bin/test -d /etc/notes" {
		t.Errorf("only the user's own ExecStartPre= runs: %v", pre)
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

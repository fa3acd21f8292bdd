package confine

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// base is the smallest confined container. What a test adds begins in line 4.
const base = "[Container]\nImage=busybox\nUserNS=auto\n"

var contents = map[string]string{"app.env": "A=1\n", "bare.env": "https_proxy\n", "site.conf": "listen 80\n"}

func check(name unit.Name, text string) Result {
	var files []bundle.File
	byHash := map[unit.Hash][]byte{}
	for _, path := range []string{"app.env", "bare.env", "site.conf"} {
		if content := []byte(contents[path]); strings.Contains(text, "./"+path) {
			files = append(files, bundle.File{Path: path, Mode: 0o644, Hash: unit.HashOf(content)})
			byHash[unit.HashOf(content)] = content
		}
	}
	return Check(name, bundle.Append([]byte(text), files), func(h unit.Hash) []byte { return byHash[h] })
}

func (r Result) lines() (lines []int) {
	for _, e := range r.Refused {
		lines = append(lines, e.Line)
	}
	return lines
}

// allowedLines has a harmless line for each key that a deployer may use. Allowing another key
// takes a change here, too.
var allowedLines = map[string]string{
	"X-Compose": `Service=web AwaitsHealth=db MustBeHealthy=yes Optional=yes Retries=1 Reserve=requests DefaultPort=lowest`,
	"Unit": `Description=x Documentation=man:x StartLimitBurst=3 StartLimitInterval=1 StartLimitIntervalSec=1 After=db.service Before=db.service
		Requires=db.container Requisite=db.service Wants=db.service BindsTo=db.service PartOf=db.service OnFailure=db.service OnSuccess=db.service`,
	"Service": `Restart=unless-stopped RestartSec=1 RestartSteps=2 RestartMaxDelaySec=9 RestartPreventExitStatus=1 RestartForceExitStatus=1 SuccessExitStatus=1
		RemainAfterExit=yes TimeoutSec=1 TimeoutStartSec=1 TimeoutStopSec=1 RuntimeMaxSec=1 WatchdogSec=1 NotifyAccess=all KillSignal=INT OOMPolicy=kill
		StartLimitBurst=1 StartLimitInterval=1 MemoryMax=1G MemoryHigh=1G MemorySwapMax=0 MemoryLow=0 CPUQuota=50% TasksMax=99 LimitNOFILE=99 LimitNPROC=99 LimitSTACK=8M
		LimitCORE=0 LimitMEMLOCK=1M LogLevelMax=info SyslogLevel=info Type=oneshot KillMode=mixed StandardOutput=null StandardError=journal CPUWeight=50
		IOWeight=100 SyslogIdentifier=shop`,
	"Timer": `OnActiveSec=1 OnBootSec=1 OnStartupSec=1 OnUnitActiveSec=1 OnUnitInactiveSec=1 OnCalendar=daily OnClockChange=yes OnTimezoneChange=yes AccuracySec=1
		RandomizedDelaySec=1 RandomizedOffsetSec=1 FixedRandomDelay=yes DeferReactivation=yes Persistent=yes RemainAfterElapse=no Unit=db.service`,
	"Install": `WantedBy=multi-user.target RequiredBy=db.service`,
	"X-Cluster": `Copies=2 MaxLoss=30s Backup=daily BackupSecret=far BackupKeep=daily=7 DataMax=1G Priority=1
		DataFree=1G Quorum=db ExternalVolume=data
		Global=yes MachineID=m1 MachineMetadata=a=b Fencing=lease Spread=rack Prefer=a=b Requests=cpu=1 MinAvailable=1 UpdateSettle=1s MayExit=yes Start=no Instances=2
		Data=fresh MachineOf=db.service After=db.service Conflicts=web@*.service Replaces=db.service Name=shop AppliedAs=shop UpdateOrder=stop-first
		Route=shop.example RoutePort=80 RouteCertificate=tls Address=192.0.2.5/24 HealthCheck=tcp://:80`,
	"Container": `Label=a=b ServiceName=x ContainerName=web HostName=web Image=r.example/a:1 Pull=always Retry=1 RetryDelay=1s AutoUpdate=registry Annotation=a=b Exec=true
		Entrypoint=/x WorkingDir=/x StopSignal=INT StopTimeout=200 Environment=A=b EnvironmentFile=./app.env Timezone=Europe/Berlin Volume=data:/x
		Mount=type=tmpfs,target=/x Tmpfs=/x ShmSize=1m VolatileTmp=yes ReadOnly=yes ReadOnlyTmpfs=no Network=none PublishPort=80:80 ExposeHostPort=80
		NetworkAlias=www AddHost=a:10.0.0.1 DNS=10.0.0.1 DNSSearch=a.example DNSOption=ndots:1 Sysctl=net.core.somaxconn=99 AddCapability=CHOWN
		DropCapability=ALL NoNewPrivileges=yes Mask=/proc/x User=1 Group=1 GroupAdd=1 UserNS=private Secret=key Memory=1g PidsLimit=99 Ulimit=nofile=99
		Notify=yes RunInit=yes LogDriver=none LogOpt=tag=shop CgroupsMode=split ReloadSignal=HUP ReloadCmd=true HealthCmd=true HealthInterval=1s
		HealthTimeout=1s HealthRetries=1 HealthStartPeriod=1s HealthOnFailure=kill HealthStartupCmd=true HealthStartupInterval=1s HealthStartupTimeout=1s
		HealthStartupRetries=1 HealthStartupSuccess=1 HealthLogDestination=local HealthMaxLogCount=1 HealthMaxLogSize=99`,
	"Volume":  `Label=a=b ServiceName=x VolumeName=data Copy=yes Driver=local User=1 Group=1 UID=1 GID=1`,
	"Network": `Label=a=b ServiceName=x NetworkName=shop NetworkDeleteOnStop=yes Driver=bridge Internal=yes DisableDNS=yes IPAMDriver=host-local`,
}

// productKeys returns the keys that the product knows, by section, from its own tables.
func productKeys(t *testing.T) map[string][]string {
	keys := map[string][]string{}
	table, err := os.ReadFile("../keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(table)) {
		if words := strings.Fields(line); len(words) >= 4 && words[0] != "#" {
			for section := range strings.SplitSeq(strings.NewReplacer("exec", "Service", "cgroup", "Service").Replace(words[1]), ",") {
				keys[section] = append(keys[section], words[0])
			}
		}
	}
	for _, k := range container.Keys() {
		if k.Name != "" {
			keys[k.Section] = append(keys[k.Section], k.Name)
		}
	}
	for _, k := range unit.OptionKeys() {
		keys["X-Cluster"] = append(keys["X-Cluster"], k.Name)
	}
	return keys
}

// fileWith returns a unit that is confined, except maybe for its last line.
func fileWith(section, line string) (name unit.Name, text string, last int) {
	name, text = "web@1.service", base+"User=1\n"
	switch section {
	case "X-Cluster":
		if strings.HasPrefix(line, "Backup") || strings.HasPrefix(line, "MaxLoss") { // they need other keys
			text += "[X-Cluster]\nCopies=2\nBackup=weekly\n"
		}
	case "Timer":
		name, text = "web.timer", ""
	case "Volume", "Network":
		name, text = unit.Name("web-"+strings.ToLower(section)+".service"), ""
	}
	text += "[" + section + "]\n" + line + "\n"
	return name, text, strings.Count(text, "\n")
}

func TestEveryKey(t *testing.T) {
	keys, tried := productKeys(t), 0
	keys["X-Fleet"], keys["X-Unheard"] = []string{"Global"}, nil
	for section, known := range keys {
		allowed := map[string]string{}
		for line := range strings.FieldsSeq(allowedLines[section]) {
			key, _, _ := strings.Cut(line, "=")
			if allowed[key] = line; !slices.Contains(known, key) {
				t.Errorf("[%s] has no key %s=", section, key)
			}
		}
		for _, key := range append(known, "NobodyHasClassifiedThis") {
			tried++
			if line, ok := allowed[key]; ok {
				name, text, _ := fileWith(section, line)
				if r := check(name, text); len(r.Refused) > 0 {
					t.Errorf("[%s] %s is refused: %v", section, line, r.Refused)
				}
				continue
			}
			name, text, last := fileWith(section, key+"=yes")
			refusedAsKey := func(e unit.SyntaxError) bool {
				return e.Line == last && strings.HasPrefix(e.What, "a deployer may not use "+key+"= in ["+section+"]")
			}
			if r := check(name, text); !slices.ContainsFunc(r.Refused, refusedAsKey) {
				t.Errorf("[%s] %s= is not refused in line %d: %v", section, key, last, r.Refused)
			}
		}
	}
	if tried < 600 {
		t.Errorf("only %d keys were tried", tried)
	}
}

// A new key of our own is refused until it is classified. This makes its author decide.
func TestOwnKeysAreClassified(t *testing.T) {
	keys := productKeys(t)
	for _, section := range []string{"Container", "Volume", "Network", "X-Cluster"} {
		for _, key := range keys[section] {
			if _, ok := rules()[section][key]; !ok {
				t.Errorf("[%s] %s=: allow or refuse it in keys.go", section, key)
			}
		}
	}
}

func TestRefusedValues(t *testing.T) {
	for section, lines := range map[string][]string{
		"Container": {
			"UserNS=host", "UserNS=keep-id", "UserNS=nomap", "UserNS=%i",
			"Image=oci:/srv/image", "Image=docker-archive:image", "Image=oci-archive:/x.tar", "Image=app.image", "Image=${IMAGE}", "Image=%h/x",
			"Volume=/srv:/x", "Volume=/etc/localtime:/etc/localtime:ro", "Volume=%S/x:/x", "Volume=${DIR}:/x", "Volume=/var/lib/nsrun/volumes/other:/x",
			"Volume=" + bundle.Dir + ":/x:ro", "Volume=" + strings.Repeat("ab", 32) + ":/x", "Volume=../x:/x", "Volume=./site.conf:/x:ro,copy",
			"Mount=type=bind,source=/srv,target=/x", "Mount=type=image,source=oci:/srv/image,target=/x", "Mount=type=volume,source=/srv,target=/x,type=bind",
			"EnvironmentFile=/etc/app.env", "EnvironmentFile=%E/app.env", "EnvironmentFile=./bare.env", "EnvironmentFile=env-%i",
			"Environment=https_proxy", "Environment=A=${https_proxy}", "Exec=echo $HOME", `Exec=echo \x24{HOME}`, "Exec=echo %m", "HealthCmd=echo ${A}",
			"Network=host", "Network=other", "Network=bridge:ip=10.86.0.9", "Network=container:db", "Network=db.container", "Network=ns:/run/netns/x",
			"Network=shop.network:mac=02:00:00:00:00:01", "Network=other,%p.network",
			"PublishPort=80", "PublishPort=192.0.2.1:443:443", "PublishPort=${PORT}:80",
			"AddCapability=SYS_ADMIN", "AddCapability=CHOWN,NET_ADMIN", "AddCapability=all", "Sysctl=net.ipv4.ip_forward=1", "Ulimit=rtprio=9",
			"Timezone=../../../etc/%p", "ContainerName=db.container", "ContainerName=3fa9", "ContainerName=%H", "ContainerName=cluster-standin-systemd-db",
			"Secret=${NAME}", "Secret=key,mode=%i", "ReloadCmd=--env-file=/etc/app.env true", "LogOpt=tag=clusterd",
			"AddDevice=nvidia.com/gpu=all", "PodmanArgs=--gpus all", "PodmanArgs=--device nvidia.com/gpu=0", "Mount=type=bind,source=/srv,subpath=a,target=/x,ro",
			`PodmanArgs=--log-opt "tag=a\nExecStartPre=/bin/true"`,
		},
		"Service":   {"StandardOutput=file:/etc/x", "StandardError=tty", "KillMode=none", "CPUWeight=101", "SyslogIdentifier=systemd", "ExecStartPre="},
		"Unit":      {"OnFailure=notify@%n.service", "OnSuccess=notify@.service", "Wants=%H.service", `After="db.service"`},
		"X-Cluster": {"Conflicts=*", "MachineOf=web*.service", "Replaces=*@1.service"},
		"Volume":    {"VolumeName=other.volume"},
		"Network":   {"NetworkName=bridge", "NetworkName=other.network"},
	} {
		for _, line := range lines {
			name, text, last := fileWith(section, line)
			if r := check(name, text); !slices.Contains(r.lines(), last) {
				t.Errorf("[%s] %s is not refused in line %d: %v", section, line, last, r.Refused)
			}
		}
	}
}

func TestWholeUnits(t *testing.T) {
	for _, tt := range []struct {
		about   string
		name    unit.Name
		text    string
		refused []int
	}{
		{"a plain service", "web.service", "[Service]\nExecStart=/bin/true\n", []int{0, 2}},
		{"a socket", "web.socket", "[Socket]\nListenStream=80\n", []int{0, 2}},
		{"a pod", "web-pod.service", "[Pod]\n", []int{0}},
		{"a volume under a container's name", "data.service", "[Volume]\n", []int{0}},
		{"a container under a volume's name", "data-volume.service", base, []int{0}},
		{"a rendered text", "web.service", "[X-Container]\nImage=x\n[Service]\nExecStart=/usr/bin/nsrun run x\n", []int{0, 2, 4}},
		{"no range of its own", "web.service", "[Container]\nImage=busybox\n", []int{1}},
		{"a name of systemd", "systemd-reboot.service", base, []int{0}},
		{"a name of clusterd", "cluster-lease.service", base, []int{0}},
		{"a name that only begins like one", "user.service", base, nil},
		{"an escaped instance", `web@\x24x.service`, base, []int{0}},
		{"an instance that becomes a path", "web@-srv.service", base + "Volume=%I:/x\n", []int{4}},
		{"a header that only systemd sees", "web.service", base + "Label=a=b \\ \n[Service]\nEnvironment=A=b\n", []int{4}},
		{"a line end that systemd counts differently", "web.service", "[Service]\nRestart=no \\\n\r" + base, []int{3}},
		{"lines that end in CR LF", "web.service", strings.ReplaceAll(base, "\n", "\r\n"), nil},
		{"a continued line", "web.service", base + "Exec=sh \\\n -c true\n[Service]\nRestart=no\n", nil},
		{"variables for the container's shell", "web.service", base + "Exec=sh -c 'echo $A $${B} 5%%'\n", nil},
		{"a drop-in takes a line back", "web.service", base + "AddDevice=/dev/fuse\nVolume=/srv:/x\n[Container]\nAddDevice=\nVolume=\n", nil},
		{"each line is named", "web.service", base + "Volume=/srv:/x\nNetwork=host\n[Service]\nUser=root\n[X-Cluster]\nHostPath=/srv\n", []int{4, 5, 7, 9}},
	} {
		if r := check(tt.name, tt.text); !slices.Equal(r.lines(), tt.refused) {
			t.Errorf("%s: refused %v, want lines %v", tt.about, r.Refused, tt.refused)
		}
	}
}

func TestNeeds(t *testing.T) {
	const text = base + `Volume=data-%i:/a
Volume=shared.volume:/b
Volume=./site.conf:/c:ro
Network=shop.network:alias=www
Secret=key-%i,type=env,target=KEY
PublishPort=127.0.0.1:808%i:80
[Unit]
After=network-online.target db@%i.service
[X-Cluster]
Name=www
Conflicts=web@*.service
`
	for name, want := range map[unit.Name]string{
		"web@1.service": "0 name web; 1 container name systemd-web_1; 4 volume data-1; 5 unit shared-volume.service; 5 volume file shared-volume.service; " +
			"7 network file shop-network.service; 7 unit shop-network.service; 8 secret key-1; 9 port 8081/tcp; 11 unit db@1.service; 13 name www; 14 unit web@.service",
		"web@.service": "0 name web; 5 unit shared-volume.service; 5 volume file shared-volume.service; " +
			"7 network file shop-network.service; 7 unit shop-network.service; 11 unit db@.service; 13 name www; 14 unit web@.service",
	} {
		r := check(name, text)
		var got []string
		slices.SortFunc(r.Needs, func(a, b Need) int { return 2*(a.Line-b.Line) + strings.Compare(string(a.Kind), string(b.Kind)) })
		for _, n := range slices.Compact(r.Needs) {
			got = append(got, fmt.Sprint(n.Line, " ", n.Kind, " ", n.Name))
		}
		if strings.Join(got, "; ") != want || len(r.Refused) > 0 {
			t.Errorf("%s needs\n%s\nwant\n%s\nrefused: %v", name, strings.Join(got, "; "), want, r.Refused)
		}
	}
	if r := check("backup.timer", "[Timer]\nOnCalendar=daily\n"); !slices.Contains(r.Needs, Need{Claim: Claim{Unit, "backup.service"}}) {
		t.Errorf("a timer needs %v, want its service among them", r.Needs)
	}
}

// Whatever is accepted runs nsrun and nothing else, with a range of IDs of its own, and writes to
// no directory of the machine.
func FuzzCheck(f *testing.F) {
	f.Add("Volume=data:/x\nExec=sh -c 'true'\n[Service]\nRestart=always\n")
	f.Add("Volume=/srv:/x\n")
	f.Fuzz(func(t *testing.T, more string) {
		if len(Check("web.service", []byte(base+more), func(unit.Hash) []byte { return nil }).Refused) > 0 {
			return
		}
		loaded, err := container.Load("web.service", []byte(base+more))
		if err != nil {
			t.Fatal(err)
		}
		loaded.File.Each(func(section, key string, v unit.Value) {
			if section == "Service" && strings.HasPrefix(key, "Exec") && !strings.HasPrefix(strings.TrimPrefix(v.Text, "-"), container.Program+" ") ||
				section == "Service" && key == "ExecStart" && !strings.Contains(v.Text, "--userns=auto") && !strings.Contains(v.Text, "--userns=private") {
				t.Errorf("accepted with %s=%s", key, v.Text)
			}
		})
		if dirs := loaded.File.Directories("web.service"); len(dirs) > 0 {
			t.Errorf("accepted with the directories %v", dirs)
		}
	})
}

// TestOverlayNetworks: a set may have its own, and a member needs its file to be the set's.
func TestOverlayNetworks(t *testing.T) {
	const overlay = "[Network]\nDriver=overlay\nInternal=yes\nNetworkName=other\n"
	for _, name := range []unit.Name{"shop-network.service", "shop-network@.service", "shop-network@1.service"} {
		if r := check(name, overlay); len(r.Refused) > 0 || len(r.Needs) != 1 || r.Needs[0].Claim != LabelOf(name) {
			t.Errorf("%s: got %+v", name, r)
		}
	}
	if r := check("shop-network.service", overlay+"Subnet=10.64.0.0/20\n"); !slices.Equal(r.lines(), []int{5}) {
		t.Errorf("with Subnet=: got %v", r.Refused)
	}
	r := check("web.service", base+"Network=shop.network\n")
	if !slices.Contains(r.Needs, Need{Claim: Claim{NetworkFile, "shop-network.service"}, Line: 4}) {
		t.Errorf("a member needs %v", r.Needs)
	}
}

func TestAPortMayBeOnTheUnitsOwnAddress(t *testing.T) {
	const address = "[X-Cluster]\nAddress=192.0.2.25/24\n"
	if r := check("web.service", base+"PublishPort=192.0.2.25:25:25\nPublishPort=192.0.2.26:26:26\n"+address); !slices.Equal(r.lines(), []int{5}) {
		t.Errorf("got %v", r.Refused)
	}
	if r := check(unit.IngressAddress, base); len(r.Refused) != 1 {
		t.Errorf("under the name of the ingress's own unit: got %v", r.Refused)
	}
}

func TestHoldersNamesAreReserved(t *testing.T) {
	const holder = unit.HolderPrefix + "web-0123456789"
	if r := check("web.service", base+"ContainerName="+holder+"\n"); !slices.Equal(r.lines(), []int{4}) {
		t.Errorf("as a container's name: got %v", r.Refused)
	}
	if r := check("web@netns.service", base+"ContainerName=nsrun-%i-web-0123456789\n"); !slices.Equal(r.lines(), []int{4}) {
		t.Errorf("by a specifier: got %v", r.Refused)
	}
	if r := check(holder+".service", base+"ContainerName=web\n"); len(r.Refused) != 1 {
		t.Errorf("as a unit's name: got %v", r.Refused)
	}
}

func TestAliasesAreBounded(t *testing.T) {
	text := base + "Network=shop.network:alias=a,alias=b\n"
	for i := range aliasesMax - 2 {
		text += "NetworkAlias=" + strings.Repeat("w", i+1) + "\n"
	}
	if r := check("web.service", text); len(r.Refused) > 0 {
		t.Errorf("at the limit: got %v", r.Refused)
	}
	if r := check("web.service", text+"NetworkAlias=more\n"); len(r.Refused) != 1 || !strings.Contains(r.Refused[0].What, "at most 32") {
		t.Errorf("over the limit: got %v", r.Refused)
	}
}

func TestReservationsAndMachineNames(t *testing.T) {
	const reserves = "[X-Cluster]\nRequests=memory=64M\n[Service]\n"
	for text, allowed := range map[string]bool{
		reserves + "MemoryLow=64M":      true,
		reserves + "MemoryLow=65M":      false,
		reserves + "MemoryLow=1%":       false,
		reserves + "MemoryLow=infinity": false,
		"[Service]\nMemoryLow=1M":       false,
		"HostName=%H":                   true,
		"Environment=A=%m.%H.%%H":       true,
		"Environment=%H=a":              false,
		"Environment=%H":                false,
		"Environment=A=%H%t":            false,
		"Environment=A=%H${B}":          false,
		"Volume=%H:/data":               false,
	} {
		if r := check("web.service", base+text+"\n"); (len(r.Refused) == 0) != allowed {
			t.Errorf("%q: refused %v", text, r.Refused)
		}
	}
}

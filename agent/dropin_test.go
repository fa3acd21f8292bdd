package agent

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/machine/schedule"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func TestDropIn(t *testing.T) {
	isNsrun := func(p string) bool {
		return p == "/usr/bin/nsrun" || p == "/usr/bin/docker" || p == "docker" || p == "/usr/bin/podman"
	}
	for _, tt := range []struct {
		name, unit, service, want, note string
	}{
		{name: "a plain program gets none", service: "ExecStart=/bin/sleep 9"},
		{name: "a socket gets none", unit: "x.socket", service: "ExecStart=/usr/bin/nsrun run a"},
		{
			name:    "the unit's own OOM policy stays",
			service: "OOMPolicy=stop\nExecStart=/usr/bin/nsrun run --name b1 busybox\nExecStop=/usr/bin/nsrun stop b1",
			want:    "NotifyAccess=main\nType=notify\nExecStopPost=-/usr/bin/nsrun cleanup --unit %n",
		},
		{
			name:    "nsrun with a stop command of its own",
			service: "ExecStart=/usr/bin/nsrun run --name b1 busybox\nExecStop=/usr/bin/nsrun stop b1",
			want:    "NotifyAccess=main\nType=notify\nOOMPolicy=continue\nExecStopPost=-/usr/bin/nsrun cleanup --unit %n",
		},
		{
			name:    "nsrun without a stop command",
			service: "ExecStart=-/usr/bin/docker run --rm --name=b-%i busybox",
			want:    "NotifyAccess=main\nType=notify\nOOMPolicy=continue\nExecStop=-/usr/bin/docker stop --unit %n\nExecStopPost=-/usr/bin/docker cleanup --unit %n",
		},
		{
			name:    "nsrun found by its bare name, with argv[0] given",
			service: "Type=simple\nExecStart=@docker dock run busybox",
			want:    "NotifyAccess=main\nType=notify\nOOMPolicy=continue\nExecStop=-docker stop --unit %n\nExecStopPost=-docker cleanup --unit %n",
		},
		{
			name:    "a name that needs quotes",
			service: `ExecStart=/usr/bin/nsrun run --name "a b" busybox`,
			want:    "NotifyAccess=main\nType=notify\nOOMPolicy=continue\nExecStop=-/usr/bin/nsrun stop --unit %n\nExecStopPost=-/usr/bin/nsrun cleanup --unit %n",
		},
		{
			name:    "the type and access the unit chose stay",
			service: "Type=oneshot\nNotifyAccess=all\nExecStart=/usr/bin/nsrun run --name b busybox\nExecStop=/bin/true",
			want:    "OOMPolicy=continue\nExecStopPost=-/usr/bin/nsrun cleanup --unit %n",
		},
		{
			name:    "a job that systemd stops by a signal alone is left to nsrun",
			service: "Type=oneshot\nExecStart=/usr/bin/nsrun run busybox",
			want:    "OOMPolicy=continue\nExecStop=-/usr/bin/nsrun stop --unit %n\nExecStopPost=-/usr/bin/nsrun cleanup --unit %n",
		},
		{
			name:    "a container that is to be in the background stays with a oneshot unit",
			service: "Type=oneshot\nRemainAfterExit=yes\nExecStart=/usr/bin/docker run -itd -p 80:80 busybox\nExecStop=/bin/true",
			want:    "TimeoutStartSec=infinity\nNotifyAccess=main\nType=notify\nOOMPolicy=continue\nExecStopPost=-/usr/bin/docker cleanup --unit %n",
		},
		{
			name:    "what docker does beside the container systemd does, unless the unit says otherwise",
			service: "MemoryMax=1G\nExecStart=/usr/bin/docker run -d --restart unless-stopped -m 64m --cpus=0.5 --log-opt tag=b busybox\nExecStop=/bin/true",
			want: "NotifyAccess=main\nType=notify\nRestart=always\nRestartSec=5\nCPUQuota=50%\nSyslogIdentifier=b\nEnvironment=NSRUN_SYSTEMD_DOES=1\n" +
				"OOMPolicy=continue\nExecStopPost=-/usr/bin/docker cleanup --unit %n",
		},
		{
			name:    "what can't be read is left to nsrun to refuse",
			service: "ExecStart=/usr/bin/docker run --restart=always -m much busybox\nExecStop=/bin/true",
			want:    "NotifyAccess=main\nType=notify\nOOMPolicy=continue\nExecStopPost=-/usr/bin/docker cleanup --unit %n",
		},
		{
			name:    "systemd restarts no job",
			service: "Type=oneshot\nExecStart=/usr/bin/docker run --restart=always busybox\nExecStop=/bin/true",
			want:    "OOMPolicy=continue\nExecStopPost=-/usr/bin/docker cleanup --unit %n",
		},
		{
			name:    "and with a forking one",
			service: "Type=forking\nPIDFile=/run/b.pid\nExecStart=/usr/bin/docker run --detach --name b busybox\nExecStop=/bin/true",
			want:    "PIDFile=\nNotifyAccess=main\nType=notify\nOOMPolicy=continue\nExecStopPost=-/usr/bin/docker cleanup --unit %n",
		},
		{
			name:    "a -d behind the image is the program's",
			service: "Type=oneshot\nExecStart=/usr/bin/docker run --detach=false busybox -d\nExecStop=/bin/true",
			want:    "OOMPolicy=continue\nExecStopPost=-/usr/bin/docker cleanup --unit %n",
		},
		{
			name:    "a pull beforehand may ask for time",
			service: "ExecStartPre=-/usr/bin/nsrun pull busybox\nExecStart=/usr/bin/nsrun run busybox\nExecStop=/usr/bin/nsrun stop b",
			want:    "NotifyAccess=exec\nType=notify\nOOMPolicy=continue\nExecStopPost=-/usr/bin/nsrun cleanup --unit %n",
		},
		{
			name:    "a container beforehand is waited for, not taken for the main process",
			service: "ExecStartPre=/usr/bin/nsrun pull busybox\nExecStartPre=/bin/bash -c 'docker run busybox'\nExecStart=/usr/bin/nsrun run busybox\nExecStop=/usr/bin/nsrun stop b",
			want:    "NotifyAccess=main\nType=notify\nOOMPolicy=continue\nExecStopPost=-/usr/bin/nsrun cleanup --unit %n",
		},
		{name: "wrapped in a shell", service: `ExecStart=/bin/sh -c "/usr/bin/nsrun run busybox"`},
		{
			name:    "the limits of a container in a shell are the unit's",
			service: `ExecStart=/bin/sh -c 'Z=$(hostname); docker run --memory="256m" --cpus 0.5 -e Z=$Z busybox'`,
			want: "MemoryMax=256M\nCPUQuota=50%\nEnvironment=\"NSRUN_SYSTEMD_DOES=memory=256m cpus=0.5\"\n" +
				"OOMPolicy=continue\nExecStopPost=-docker cleanup --unit %n",
		},
		{name: "the real docker enforces its own limits", service: `ExecStart=sh -c '/opt/docker run -m 1g busybox'`},
		{
			name:    "a job has limits too",
			service: "Type=oneshot\nExecStart=docker run -m 1g busybox\nExecStop=/bin/true",
			want: "MemoryMax=1G\nEnvironment=\"NSRUN_SYSTEMD_DOES=memory=1g\"\n" +
				"OOMPolicy=continue\nExecStopPost=-docker cleanup --unit %n",
		},
		{
			name: "nsrun stands in for a missing podman",
			service: "Type=notify\nNotifyAccess=all\nExecStartPre=/bin/true\nExecStart=/usr/bin/podman run -d busybox\n" +
				"ExecStop=/bin/true\nExecStop=-/usr/bin/podman stop 'a b'",
			want: "ExecStart=\nExecStart=/usr/bin/nsrun run -d busybox\n" +
				"ExecStop=\nExecStop=/bin/true\nExecStop=-/usr/bin/nsrun stop 'a b'\n" +
				"OOMPolicy=continue\nExecStopPost=-/usr/bin/nsrun cleanup --unit %n",
			note: "web.service: this machine has no podman, so nsrun runs its podman commands",
		},
		{name: "but not for its housekeeping", service: "ExecStart=/usr/bin/podman system prune --all"},
		{name: "another verb", service: "ExecStart=/usr/bin/nsrun pull busybox"},
		{name: "KillMode none", service: "KillMode=none\nExecStart=/bin/sleep 9", want: "KillMode=mixed",
			note: "web.service:2: KillMode=none would leave processes behind when the unit stops; it runs with KillMode=mixed"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			name := web
			if tt.unit != "" {
				name = unit.Name(tt.unit)
			}
			f, err := unit.Parse(string(name), []byte("[Service]\n"+tt.service+"\n"))
			must(t, err)
			got, notes := serviceDropIn(name, f, isNsrun)
			_, body, _ := strings.Cut(string(got), "[Service]\n")
			if strings.TrimSpace(body) != tt.want {
				t.Errorf("drop-in:\n%s\nwant:\n%s", body, tt.want)
			}
			if strings.Join(notes, "; ") != tt.note {
				t.Errorf("notes %q, want %q", notes, tt.note)
			}
		})
	}
}

func TestInstallSectionNamesWhoPullsAUnitIn(t *testing.T) {
	f, err := unit.Parse("side@.service", []byte("[Install]\nWantedBy=a.service multi-user.target\nWantedBy=b@%i.service\nRequiredBy=%p-c.service\nAlias=d.service\n"))
	must(t, err)
	install := f.Install("side@7.service")
	wantedBy, requiredBy := install.WantedBy, install.RequiredBy
	if fmt.Sprint(wantedBy, requiredBy) != "[a.service multi-user.target b@7.service] [side-c.service]" {
		t.Errorf("wanted by %v, required by %v", wantedBy, requiredBy)
	}
}

func TestOldLimitsHoldOnNewSystemds(t *testing.T) {
	const (
		service = "[Service]\nExecStart=/bin/true\nMemoryLimit=1G\nKillMode=none\n"
		flags   = "[Service]\nType=notify\nNotifyAccess=all\nExecStart=nsrun run --memory 2g app\nExecStop=/bin/true\nMemoryLimit=1G\nCPUShares=512\n"
	)
	for _, tt := range []struct {
		name, src, systemd, want string
	}{
		{"web.service", service, "252.39-1", dropInHead + "KillMode=mixed\n"},
		{"web.service", service, "262~rc1", dropInHead + "KillMode=mixed\nMemoryMax=1G\n"},
		{"shop.slice", "[Slice]\nMemoryLimit=1G\n", "257", ""},
		{"shop.slice", "[Slice]\nMemoryLimit=1G\n", "262", dropInNote + "[Slice]\nMemoryMax=1G\n"},
		{"web.timer", "[Timer]\nOnBootSec=1\n", "262", ""},
		{"flags.service", flags, "262", dropInHead + "MemoryMax=2G\nEnvironment=NSRUN_SYSTEMD_DOES=1\nOOMPolicy=continue\nExecStopPost=-nsrun cleanup --unit %n\nCPUWeight=50\n"},
	} {
		f, err := unit.Parse(tt.name, []byte(tt.src))
		must(t, err)
		a := &Agent{Config: Config{IsNsrun: func(program string) bool { return program == "nsrun" }, Machine: &registry.Machine{Facts: map[string]string{registry.FactSystemd: tt.systemd}}}}
		if got, _ := a.dropIn(hook.Unit{Name: unit.Name(tt.name), Loaded: container.Loaded{File: f}}, nil, 0, nil); string(got) != tt.want {
			t.Errorf("%s on systemd %s:\n%swant\n%s", tt.name, tt.systemd, got, tt.want)
		}
	}
}

// The parts and their order are released: see dropIn.
func TestPartsOfADropInKeepTheirOrder(t *testing.T) {
	w := newWorld(t)
	w.fences()
	a := w.agent()
	w.machine.Facts[registry.FactSystemd] = "262"
	const secret, fenced = "LoadCredential=db:/db\n", "[X-Cluster]\nFencing=lease\n"
	fence, timer := w.fence.DropIn(web, fence.ToMachine, 7), &schedule.Start{DropIn: "[Timer]\nOnActiveSec=1\n"}
	for _, tt := range []struct {
		name       unit.Name
		src, hooks string
		timer      *schedule.Start
		want       string
	}{
		{web, "[Service]\nKillMode=none\nMemoryLimit=1G\n" + fenced, secret, nil, dropInHead + "KillMode=mixed\nMemoryMax=1G\n" + secret + fence},
		{web, "[Service]\n", secret, nil, dropInHead + secret},
		{web, fenced, "", nil, dropInNote + fence},
		{"web.timer", "[Timer]\n", "", timer, dropInNote + timer.DropIn},
		{"web.timer", "[Timer]\n", "", &schedule.Start{}, ""},
	} {
		u, err := load(tt.name, Desired{}, []byte(tt.src))
		must(t, err)
		got, _ := a.dropIn(u, []byte(tt.hooks), 7, tt.timer)
		w.want(tt.src, string(got), tt.want)
	}
}

func TestSystemdLetsAProgramWithDataStartForTenMinutes(t *testing.T) {
	const ready = "HealthCmd=true\nNotify=healthy\n"
	const data = "Volume=rows:/data\n"
	for lines, want := range map[string]bool{
		ready + data: true,
		ready:        false,
		data:         false, // it is active at once
		ready + data + "[Service]\nTimeoutStartSec=20\n": false,
	} {
		u, err := load("db.service", Desired{}, []byte("[Container]\nImage=db\n"+lines))
		if err != nil {
			t.Fatal(err)
		}
		if got := startTimeout(u); (got == "TimeoutStartSec=600\n") != want {
			t.Errorf("%q gets %q", lines, got)
		}
	}
}

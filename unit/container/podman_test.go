package container

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// TestFilesThatPodmanTakes: what systemd gets for files that podman's generator accepts, and
// what their authors are told.
func TestFilesThatPodmanTakes(t *testing.T) {
	const box = "[Container]\nImage=busybox\n"
	came := []bundle.File{{Path: "a.service.d/env", Mode: 0o644, Hash: unit.HashOf(nil)}}
	for _, tt := range []struct{ file, text, gets, told string }{
		{"a.container", box + "SecurityLabelDisable=false", "", "warning: pin:left-out a.container:3 SecurityLabelDisable=false"},
		{"a.container", box + "Secret=type=env,source=pw,target=PW", "--secret=type=env,source=pw,target=PW", ""},
		{"a.container", box + "Secret=a", "--secret=a", ""},
		{"a.container", box + "Secret=_a", "--secret=_a", ""},
		{"a.container", box + "Secret=type=env", "", "pin:not-name-of-secret a.container:3 Secret=type=env"},
		{"a.container", box + "Secret=one,source=two", "", "pin:not-option a.container:3 Secret= source=two"},
		{"a.container", box + "PodmanArgs=--gpus many", "", "pin:not-count-of-gpus a.container:3 PodmanArgs= --gpus"},
		{"a.container", box + "AddDevice=nvidia.com/gpu=", "", "pin:name-of-container-device-interface a.container:3 AddDevice=nvidia.com/gpu="},
		{"a.container", box + "PodmanArgs=--cpu-rt-period 1", "", "pin:systemd-does a.container:3 PodmanArgs= --cpu-rt-period"},
		{"a.container", box + "PodmanArgs=--frob x", "", "pin:no-flag-of-podman-run a.container:3 PodmanArgs= --frob"},
		{"a.container", box + "[Service]\nMemoryReservation=1G", "", "warning: pin:no-setting-and-systemd-ignores a.container:4 [Service] MemoryReservation="},
		{"a.container", box + "[Service]\nRestrat=always", "", "pin:no-setting a.container:4 [Service] Restrat="},
		{"a.container", box + "Exec=date +%F", "", "pin:systemd-has-no-specifier a.container:3"},
		{"a.container", box + "ReloadCmd=date +%F", "", "pin:systemd-has-no-specifier-2 a.container:3"},
		{"a.container", box + "Exec=date +%%F", "+%%F", ""},
		{"a.container", box + "EnvironmentFile=./%n.d/env", "/a.service.d/env \\", ""},
		{"a.container", box + "EnvironmentFile=a.service.d/%ienv", "/a.service.d/env \\", ""},
		{"a.container", box + "EnvironmentFile=conf/%H.env", "--env-file=conf/%H.env", "warning: pin:read-on-machine a.container:3"},
		{"a@.container", box + "EnvironmentFile=./%i.env", "", "pin:lies-beside-unit-file a@.container:3"},
		{"a.container", box + "[Unit]\nPropagatesStopTo=x.container y.pod", "\nPropagatesStopTo=x.service y-pod.service\n", ""},
		{"a.container", box + "[Unit]\nOnFailure=tell@%N.container", "\nOnFailure=tell@%N.service\n", ""},
		{"a.volume", "[Volume]\n[Unit]\nOnSuccess=x.container", "\nOnSuccess=x.service\n", ""},
		{"a.container", box + "Network=container:vpn\nHostName=a", "--hostname=a", ""},
		{"a.container", box + "Mount=type=image,source=data.image,destination=/d", "Requires=data-image.service", ""},
		{"a.pod", "[Pod]\nVolume=/srv/m:/m:z,shared", "bind-propagation=rslave", "warning: pin:shared-is-taken-as-rslave a.pod:2 Volume="},
		{"a.volume", "[Volume]\nUID=12\nGID=34", "--uid=12 \\\n    --gid=34", ""},
		{"a.volume", "[Volume]\nUID=12\nUser=34", "--uid=12 \\\n    systemd-a", "warning: pin:left-out-2 a.volume:3 User="},
		{"a.volume", "[Volume]\nUID=www", "", "pin:not-number a.volume:2 UID=www"},
		{"a.pod", "[Pod]\nPodmanArgs=--infra-name a-infra --dns 10.0.0.1", "--dns=10.0.0.1", "warning: pin:left-out-3 a.pod:2 PodmanArgs= --infra-name"},
		{"a.pod", "[Pod]\nPodmanArgs=--share=net,uts,ipc --infra", "run --infra", ""},
		{"a.pod", "[Pod]\nPodmanArgs=--share +pid", "", "pin:containers-of-pod-always-share a.pod:2 PodmanArgs= --share=+pid"},
	} {
		name, _ := ServiceName(tt.file)
		src := bundle.Append([]byte(tt.text+"\n"), came)
		f, err := unit.Parse(tt.file, src)
		if err != nil {
			t.Fatal(err)
		}
		problems := Check(unit.Name(tt.file), f, unit.CheckOptions{})
		if len(problems) != min(1, len(tt.told)) || tt.told != "" && (!golden.Equal(t, problems[0].String(), tt.told) || strings.HasSuffix(problems[0].String(), "; ")) {
			t.Errorf("%q: told %q, want %q", tt.text, problems, tt.told)
		}
		if unit.Errors(problems) != nil {
			continue
		}
		l, err := Load(name, src)
		if err != nil {
			t.Fatal(err)
		}
		if _, added, _ := strings.Cut(string(l.Text), standsAfter); !strings.Contains(added, tt.gets) {
			t.Errorf("%q: systemd gets %s; want %q in it", tt.text, added, tt.gets)
		}
		if back, ok := Source(l.Text); !ok || string(back) != string(src) {
			t.Errorf("%q comes back as %q", tt.text, back)
		}
	}
}

func TestMountedImagesArePulledAndPinned(t *testing.T) {
	src := []byte("[Container]\nMount=type=image,src=data:%i,dst=/d\nImage=busybox\nMount=type=image,src=busybox,dst=/b\n")
	l, err := Load("a@1.service", src)
	if err != nil || strings.Join(l.Images, " ") != "busybox data:1" {
		t.Fatalf("%+v, %v", l, err)
	}
	digest := "sha256:" + strings.Repeat("1", 64)
	l, err = LoadPinned("a@1.service", src, map[string]string{"data:1": digest})
	if err != nil || l.Images[1] != "data:1@"+digest || !strings.Contains(string(l.Text), "--mount=type=image,src=data:1@"+digest+",dst=/d") {
		t.Errorf("%s, %v", l.Text, err)
	}
}

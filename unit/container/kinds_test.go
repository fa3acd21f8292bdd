package container

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
)

// added is what Render puts below the user's text, comment and all settings that are
// the same each time taken out, on one line for each command.
func added(t *testing.T, r *Rendered) string {
	t.Helper()
	_, text, ok := strings.Cut(string(r.Text), standsAfter)
	if !ok {
		t.Fatalf("nothing added:\n%s", r.Text)
	}
	text = strings.ReplaceAll(text, "\\\n    ", "")
	text = strings.ReplaceAll(text, "/usr/bin/nsrun", "nsrun")
	for _, same := range []string{"SyslogIdentifier=%N\n", "Type=oneshot\nRemainAfterExit=yes\n", "Type=notify\nNotifyAccess=main\nKillMode=mixed\n"} {
		text = strings.Replace(text, same, "", 1)
	}
	return strings.TrimSpace(text)
}

func TestFamily(t *testing.T) {
	for _, tt := range []struct{ name, file, text, want string }{
		{"a volume", "pgdata.volume", "[Volume]", "[Service]\nExecStart=nsrun volume create --ignore --alias=pgdata.volume systemd-pgdata"},
		{"a volume with all there is", "db.volume", "[Volume]\nVolumeName=pg\nLabel=a=b \"c=d e\"\nUser=999\nGroup=998\nDevice=tmpfs\nType=tmpfs\nOptions=size=1g,mode=700\nDriver=local\nCopy=yes",
			"[Service]\nExecStart=nsrun volume create --ignore --alias=db.volume --label=a=b \"--label=c=d e\" --uid=999 --gid=998 --opt=device=tmpfs --opt=type=tmpfs --opt=o=size=1g,mode=700 --driver=local pg"},
		{"an instance of a volume", "data@7.volume", "[Volume]", "[Service]\nExecStart=nsrun volume create --ignore --alias=data@7.volume systemd-data_7"},
		{"a network", "shop.network", "[Network]\nSubnet=10.89.1.0/24\nGateway=10.89.1.1\nIPv6=true\nInternal=true\nDisableDNS=true\nNetworkName=shop\nNetworkDeleteOnStop=yes",
			"[Service]\nExecStart=nsrun network create --ignore --alias=shop.network --subnet=10.89.1.0/24 --gateway=10.89.1.1 --ipv6 --internal shop\nExecStopPost=-nsrun network rm shop"},
		{"an image", "app.image", "[Image]\nImage=quay.io/app:1\nAuthFile=/etc/auth.json", "[Service]\nEnvironment=REGISTRY_AUTH_FILE=/etc/auth.json\nExecStart=nsrun pull --alias=app.image quay.io/app:1"},
		{"a pod", "shop.pod", "[Pod]\nPodName=shop\nPublishPort=8080:80\nNetwork=shop.network\nAddHost=db:10.0.0.1\nVolume=/srv:/srv:ro",
			"[Unit]\nRequires=shop-network.service\nAfter=shop-network.service\n[Service]\nRestart=on-failure\nExecStartPre=-nsrun rm --force shop\nExecStart=nsrun run --infra --rm --name=shop --publish=8080:80 --network=shop.network --add-host=db:10.0.0.1 --mount=type=bind,source=/srv,target=/srv,readonly\nExecStop=-nsrun stop shop"},
		{"a container of a pod", "web.container", "[Container]\nImage=web\nPod=shop.pod",
			"[Unit]\nBindsTo=shop-pod.service\nAfter=shop-pod.service\n[Service]\nExecStart=nsrun run --replace --name=systemd-%N --rm --pod=shop.pod web\nExecStop=-nsrun stop systemd-%N\n[Install]\nWantedBy=shop-pod.service"},
		{"that doesn't start with it", "web.container", "[Container]\nImage=web\nPod=shop.pod\nStartWithPod=false",
			"[Unit]\nBindsTo=shop-pod.service\nAfter=shop-pod.service\n[Service]\nExecStart=nsrun run --replace --name=systemd-%N --rm --pod=shop.pod web\nExecStop=-nsrun stop systemd-%N"},
		{"siblings of a container, each once", "web.container", "[Container]\nImage=app.image\nVolume=data.volume:/data\nVolume=data.volume:/more:ro\nMount=type=volume,source=logs.volume,target=/log",
			"[Unit]\nRequires=app-image.service\nAfter=app-image.service\nRequires=data-volume.service\nAfter=data-volume.service\nRequires=logs-volume.service\nAfter=logs-volume.service\n[Service]\nExecStart=nsrun run --replace --name=systemd-%N --rm --volume=data.volume:/data --volume=data.volume:/more:ro --mount=type=volume,source=logs.volume,target=/log app.image\nExecStop=-nsrun stop systemd-%N"},
		{"names of files where systemd wants units", "web.container", "[Unit]\n  After = db.container network-online.target \\\n    cache@1.container\nRequires=db.container\nWants=other.service\n[Container]\nImage=web",
			"[Unit]\nAfter=db.service network-online.target cache@1.service\nRequires=db.service\n[Service]\nExecStart=nsrun run --replace --name=systemd-%N --rm web\nExecStop=-nsrun stop systemd-%N"},
		{"docker's word for a restart", "web.container", "[Container]\nImage=web\n[Service]\nRestart=unless-stopped", "[Service]\nRestart=always\nExecStart=nsrun run --replace --name=systemd-%N --rm web\nExecStop=-nsrun stop systemd-%N"},
		{"an entry point taken away", "web.container", "[Container]\nImage=web\nEntrypoint=\nExec=sleep 60", "[Service]\nExecStart=nsrun run --replace --name=systemd-%N --rm --entrypoint= web sleep 60\nExecStop=-nsrun stop systemd-%N"},
	} {
		r, err := render(t, tt.file, tt.text+"\n")
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		if got := added(t, r); got != tt.want {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
		if src, ok := Source(r.Text); !ok || string(src) != tt.text+"\n" {
			t.Errorf("%s comes back as %q, %t", tt.name, src, ok)
		}
		service, _ := ServiceName(tt.file)
		f, err := unit.Parse(string(service), []byte(tt.text+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		again, err := Render(service, f)
		if err != nil || string(again.Text) != string(r.Text) {
			t.Errorf("%s: as %s it is another text: %v", tt.name, service, err)
		}
		for _, p := range Check(service, f, unit.CheckOptions{}) {
			t.Errorf("%s: %s", tt.name, p)
		}
	}
}

func TestFamilyErrors(t *testing.T) {
	for _, tt := range []struct{ name, file, text, want string }{
		{"a build", "app.build", "[Build]\nImageTag=app\nFile=./Containerfile", "not-supported app.build:1 [Build]"},
		{"Kubernetes", "app.kube", "[Kube]\nYaml=app.yml", "not-supported-2 app.kube:1 [Kube]"},
		{"an image that is built", "web.container", "[Container]\nImage=app.build", "images-are-not-built web.container:2 Image=app.build"},
		{"two in one file", "web.container", "[Container]\nImage=a\n[Volume]", "and-stand-in-one-file web.container:1 [Container] [Volume] NAME.container NAME.volume"},
		{"a file without its section", "data.volume", "[Unit]\nDescription=Data", "no-section data.volume [Volume]"},
		{"ports of a container in a pod", "web.container", "[Container]\nImage=a\nPod=shop.pod\nPublishPort=80:80", "does-not-go web.container:4 PublishPort= Pod=shop.pod [Pod] shop.pod"},
		{"a key of another section", "data.volume", "[Volume]\nSubnet=10.0.0.0/8", "no-key data.volume:2 [Volume] Subnet="},
		{"a subnet that isn't one", "n.network", "[Network]\nSubnet=10.0.0.0", "not-network n.network:2 Subnet=10.0.0.0 10.89.1.0/24"},
		{"a password", "a.image", "[Image]\nImage=a\nCreds=me:secret", "not-supported-3 a.image:3 Creds="},
		{"an image without one", "a.image", "[Image]", "does-not-name-image a.image:1 [Image] Image="},
		{"another section's word", "data.volume", "[Volume]\nName=x", "no-key-2 data.volume:2 [Volume] Name= VolumeName="},
	} {
		_, err := render(t, tt.file, tt.text+"\n")
		if !golden.Matches(t, err, tt.want) {
			t.Errorf("%s: got  %v\nwant %s", tt.name, err, tt.want)
		}
	}
}

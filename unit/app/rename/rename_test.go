package rename

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// neighbours are the other files of the directory.
var neighbours = []File{
	{Name: "db.service", Text: []byte("[Container]\nImage=pg\nContainerName=pg\n[Service]\nStateDirectory=pg/main\n")},
	{Name: "api@.service", Text: []byte("[Container]\nImage=api\n")},
	{Name: "data-volume.service", Text: []byte("[Volume]\n")},
	{Name: "net-network.service", Text: []byte("[Network]\nNetworkName=back\n")},
	{Name: "all-pod.service", Text: []byte("[Pod]\n")},
	{Name: "app-image.service", Text: []byte("[Image]\nImage=app:1\n")},
	{Name: "web.socket", Text: []byte("[Socket]\nListenStream=80\n")},
}

// renamed returns the text of a unit without what is added below it, or else its problems.
func renamed(name unit.Name, text string) string {
	files, problems := As("s", append([]File{{Name: name, Text: []byte(text)}}, neighbours...))
	var said []string
	for _, p := range problems {
		said = append(said, fmt.Sprintf("error %d:%d: %s", p.Index, p.Line, p.What))
	}
	if len(said) > 0 {
		return strings.Join(said, "\n")
	}
	own, _, _ := strings.Cut(string(files[0].Text), "\n\n# Added by")
	return strings.TrimSuffix(own, "\n")
}

func TestSettings(t *testing.T) {
	// Each row is a setting of web.service, and its new value; "same"; or a part of its error.
	for section, rows := range map[string][][2]string{
		"Unit": {
			{"After=db.service network.target mail.service", "s-db.service network.target mail.service"},
			{"Requires=db.container data.volume api@1.service %p.socket", "s-db.container s-data.volume s-api@1.service s-web.socket"},
			{"OnFailure=api@%n.service %N-outside.service", "s-api@%n.service web-outside.service"},
			{"Wants=%H.service", "error 0:2: Wants=: %H.service depends on"},
			{"Description=%N in /var/lib/pg", "same"},
			{"ConditionPathExists=!/var/lib/pg/main/x", "!/var/lib/s-pg/main/x"},
		},
		"X-Cluster": {
			{"Conflicts=api@*.service other@*.service d? db * *-db.service", "s-api@*.service other@*.service d? s-db * *-db.service"},
			{"MachineOf=*b.service", "s-*b.service"},
			{`After="api@1" mail`, `"s-api@1" mail`},
			{"Name=shop", "s-shop"},
			{"Network=net.network", "s-net.network"},
			{"Network=other.network", "no file of this directory makes the network"},
			{"Name=" + strings.Repeat("n", 62), "has 64 bytes; it may have 63"},
			{"Route=%p.org port=80 password=%p-users", "web.org port=80 password=s-web-users"},
			{`Route=a.org "password=a" auth=/x?password=b`, `a.org "password=s-a" auth=/x?password=b`},
			{`Route=a.org/password=a password="a" redirect=%p.org`, `a.org/password=a password="s-a" redirect=web.org`},
			{"Route=a.org confirm-except=systemd-d*,far", "a.org confirm-except=systemd-s-d*,far"},
			{"RouteCertificate=%p-tls", "s-web-tls"},
			{"AddressSecret=token", "s-token"},
			{"Route=shop.example/api %p.example %i.example", "shop.example/api web.example %i.example"},
			{"Address=192.0.2.5/24", "same"},
			{"AppliedAs=other", "already renamed"},
		},
		"Install": {{"WantedBy=multi-user.target db.service", "multi-user.target s-db.service"}, {"Alias=www.service", "s-www.service"}},
		"Container": {
			{"ContainerName=%N", "s-web"},
			{"ContainerName=" + strings.Repeat("n", 199), "has 201 bytes"},
			{"Volume=data.volume:/d", "s-data.volume:/d"},
			{`Volume="logs-%N:/d:ro"`, `"s-logs-web:/d:ro"`},
			{"Volume=systemd-data:/d", "systemd-s-data:/d"},
			{"Volume=/anonymous", "same"},
			{"Volume=/srv/%N:/d", "same"},
			{"Volume=%S/pg:/var/lib/pg", "%S/s-pg:/var/lib/pg"},
			{"Volume=/var/lib/pgx:/d", "same"},
			{"Volume=./%N.conf:/c", "./web.conf:/c"},
			{"Volume=${V}:/d", "has a variable"},
			{"Volume=other.volume:/d", "no file of this directory makes the volume"},
			{"Mount=type=volume,src=v1,dst=/d type=image,source=app.image,dst=/i type=tmpfs,dst=/t", "type=volume,src=s-v1,dst=/d type=image,source=s-app.image,dst=/i type=tmpfs,dst=/t"},
			{"Mount=src=v1,dst=/d,volume-subpath=v1", "src=s-v1,dst=/d,volume-subpath=v1"},
			{"Network=net.network:alias=x", "s-net.network:alias=x"},
			{"Network=back", "s-back"},
			{"Network=host", "same"},
			{"Network=container:pg", "container:s-pg"},
			{"Network=container:systemd-api_1", "container:systemd-s-api_1"},
			{"Network=proxy", "no file of this directory makes the network proxy"},
			{"Network=ns:/run/netns/x", "another network namespace"},
			{"NetworkAlias=%N", "web"},
			{"Pod=all.pod", "s-all.pod"},
			{"Image=app.image", "s-app.image"},
			{"Image=shared.image", "same"},
			{"EnvironmentFile=./%N.env", "./web.env"},
			{"Secret=key", "s-key,target=key"},
			{"Secret=type=env,source=KEY", "s-KEY,type=env,target=KEY"},
			{"Secret=key,target=/k", "s-key,target=/k"},
			{"PodmanArgs=--link pg --volumes-from=pg:ro -vv1:/d --ipc container:pg", "--link s-pg:pg --volumes-from=s-pg:ro -vs-v1:/d --ipc container:s-pg"},
			{"Exec=serve /var/lib/pg db.service", "same"},
		},
		"Service": {
			{"LoadCredential=key", "key:s-key"},
			{"LoadCredential=key:other", "key:s-other"},
			{"LoadCredential=key:/etc/key", "same"},
			{"LoadCredential=conf:./%N.conf", "conf:./web.conf"},
			{"EnvironmentFile=-./%p.env", "-./web.env"},
			{"ImportCredential=a*", "can't rename"},
			{"StateDirectory=%N a/b:link", "s-web s-a/b:s-link"},
			{"BindReadOnlyPaths=/a -/run/clusterd/resolv.conf:/etc/resolv.conf", "/a -/run/clusterd/resolv.d/s:/etc/resolv.conf"},
			{"BindReadOnlyPaths=/srv/dns:/etc/resolv.conf", "with another resolv.conf"},
			{"Sockets=web.socket", "s-web.socket"},
			{`ExecStart=/bin/x --dir=/var/lib/pg 'a b' "/var/lib/pg/a b" /mnt/var/lib/pg`, `/bin/x --dir=/var/lib/s-pg 'a b' "/var/lib/s-pg/a b" /mnt/var/lib/pg`},
			{"ExecStart=docker run --rm --name %n -itv v1:/d --net=back --secret key -e 'A=b c' img -v v2:/d", "docker run --rm --name s-web.service -itv s-v1:/d --net=s-back --secret s-key,target=key -e 'A=b c' img -v v2:/d"},
			{"ExecStart=docker run $FLAGS img", "may hold flags"},
			{"ExecStop=-/usr/bin/docker stop -t 5 pg ; nsrun exec -t -u x pg kill pg", "-/usr/bin/docker stop -t 5 s-pg ; nsrun exec -t -u x s-pg kill pg"},
			{"ExecStop=docker stop stranger", "makes the container stranger"},
			{"ExecStop=nsrun stop --unit %n", "same"},
			{"ExecStartPre=docker network create --internal n1", "docker network create --internal s-n1"},
			{"ExecStartPre=docker volume create v1 --label a", "only at the end"},
			{"ExecStart=docker compose up", "can't rename what docker compose"},
			{"ExecStart=sh -c 'exec docker run img'", "another program runs docker"},
			{"ExecStopPost=systemctl --no-block restart db mail", "systemctl --no-block restart s-db mail"},
			{"ExecStopPost=clusterctl restart db", "gets the name db"},
			{"ExecStopPost=clusterctl restart ${CLUSTER_APPLIED_AS}-db", "same"},
			{"ExecStartPre=wait-for db.cluster.internal", "same"},
		},
	} {
		for _, row := range rows {
			text := "[" + section + "]\n" + row[0]
			if strings.HasPrefix(row[0], "Exec") && section == "Service" && !strings.Contains(row[0], "cluster.internal") {
				text = "[Container]\n" + text
			}
			key, _, _ := strings.Cut(text, "=")
			got := renamed("web.service", text)
			if ok := got == key+"="+row[1] || got == text && row[1] == "same" || strings.HasPrefix(got, "error") && strings.Contains(got, row[1]); !ok {
				t.Errorf("%s\n got: %s\nwant: %s", row[0], got, row[1])
			}
		}
	}
}

func TestFiles(t *testing.T) {
	for _, tt := range []struct {
		name       unit.Name
		text, want string
	}{
		{"a.service", "[Unit]\r\nAfter=a.target \\\r\n# why\r\n db.service\r\nWants=x.service", "[Unit]\r\nAfter=a.target   s-db.service\n\n\nWants=x.service"},
		{"a@.service", "[Container]\nContainerName=%p-%i\nVolume=%N:/d", "[Container]\nContainerName=s-a-%i\nVolume=s-a@%i:/d"},
		{"a.timer", "[Timer]\nUnit=db.service", "[Timer]\nUnit=s-db.service"},
		{"a.service", "[Container]\nSecret=k\n[Service]\nLoadCredential=k:./k", "[Container]\nSecret=k\n[Service]\nLoadCredential=k:./k"},
		{"a.service", "[Service]\nExecStartPre=cat %d/k\nSetCredential=k:x\n[Container]\nSecret=k", "[Service]\nExecStartPre=cat %d/s-k\nSetCredential=s-k:x\n[Container]\nSecret=s-k,target=k"},
		{"a.service", "[Container]\n[Service]\nExecStartPre=migrate db.cluster.internal", "error 0:3: ExecStartPre=: this command runs beside the container"},
		{"a.service", "[Service]\nExecStartPre=docker pull x\nExecStart=/bin/app", "error 0:2: ExecStartPre=: a service that calls docker"},
		{"a.service", "[Service]\nExecStop=docker stop %n\nExecStart=docker run --name=%n x", "[Service]\nExecStop=docker stop s-a.service\nExecStart=docker run --name=s-a.service x"},
		{"srv.mount", "[Mount]\nWhat=/dev/x", "error 0:1: srv.mount is named after its path"},
		{unit.Name(strings.Repeat("a", 62) + ".service"), "[Service]", "error 0:1: with its prefix the unit's DNS name"},
		{unit.Name(strings.Repeat("a", 233) + ".timer"), "[Timer]", "error 0:1: with its prefix the unit's name"},
	} {
		if got := renamed(tt.name, tt.text); got != tt.want && !(strings.HasPrefix(tt.want, "error") && strings.HasPrefix(got, tt.want)) {
			t.Errorf("%q\n got: %q\nwant: %q", tt.text, got, tt.want)
		}
	}
}

func TestBundledFileThatNamesARenamedDirectory(t *testing.T) {
	content := []byte("# app\ndir = /var/lib/app/db\n")
	text := bundle.Append([]byte("[Service]\nStateDirectory=app\nLoadCredential=c:./app.conf\n"), []bundle.File{{Path: "app.conf", Mode: 0o644, Hash: unit.HashOf(content)}})
	_, problems := As("s", []File{{"a.service", text, map[unit.Hash][]byte{unit.HashOf(content): content}}})
	if len(problems) != 1 || problems[0].Line != 3 || !strings.HasPrefix(problems[0].What, "./app.conf:2 names /var/lib/app") {
		t.Errorf("%+v", problems)
	}
}

// Whatever the rendered units claim, the two copies must not have it in common.
func TestCopiesShareNothing(t *testing.T) {
	files := append([]File{{Name: "web.service", Text: []byte("[Container]\nImage=app.image\nVolume=v1:/d\nVolume=/srv/%N:/s\nSecret=k\nNetwork=back\n" +
		"[Service]\nRuntimeDirectory=r\nLoadCredential=c\n[X-Cluster]\nName=www\n")}}, neighbours[:6]...)
	copied, problems := As("s", files)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	owner := map[string]unit.Name{}
	for _, f := range append(files, copied...) {
		l, err := container.Load(f.Name, f.Text)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range l.File.Claims(f.Name) {
			name, _ := f.Name.Expand(string(c.Kind) + " " + c.Name)
			if other, twice := owner[name]; twice && other != f.Name {
				t.Errorf("%s and %s have the %s", other, f.Name, name)
			}
			owner[name] = f.Name
		}
	}
	for _, want := range []string{"volume s-v1", "path /srv/s-web", "secret s-k", "secret s-c", "path /run/s-r", "DNS name s-www", "network s-back", "container s-pg"} {
		if owner[want] == "" {
			t.Errorf("no unit has the %s", want)
		}
	}
}

func TestImages(t *testing.T) {
	files := []File{
		{Name: "web@.service", Text: []byte("[Container]\nImage=old\nImage=shop:1\n")},
		{Name: "migrate.service", Text: []byte("[Service]\nExecStartPre=docker pull shop:1\nExecStart=docker run -e A=shop:1 docker.io/library/shop:1 shop:1\n")},
		{Name: "db.service", Text: []byte("[Container]\nImage=shop:2\nMount=type=image,src=shop:1,dst=/i\n")},
		{Name: "app-image.service", Text: []byte("[Image]\nImage=shop:1\n")},
		{Name: "job.service", Text: []byte("[Container]\nImage=app.image")},
		{Name: "plain.service", Text: []byte("[Service]\nExecStart=/bin/true\n")},
	}
	const want = "[Container]\nImage=old\nImage=new\n" +
		"[Service]\nExecStartPre=docker pull new\nExecStart=docker run -e A=shop:1 new shop:1\n" +
		"[Container]\nImage=shop:2\nMount=type=image,src=new,dst=/i\n[Image]\nImage=new\n" +
		"[Container]\nImage=app.image\n\n[Unit]\n# Added by clusterctl apply --image: new\n[Service]\nExecStart=/bin/true\n"
	for _, word := range []string{"web", "web@", "web@.container", "migrate.service", "job"} {
		changed, err := Images(map[string]string{word: "new"}, files)
		got := ""
		for _, f := range changed {
			got += string(f.Text)
		}
		if err != nil || got != want {
			t.Errorf("%s: %v\n%s", word, err, got)
		}
	}
	for part, wanted := range map[string]map[string]string{
		"name one of these: web, migrate": {"wbe": "x"}, "runs no image": {"plain": "x"}, "would get different ones": {"web": "x", "job": "y"},
	} {
		if _, err := Images(wanted, files); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%v: %v", wanted, err)
		}
	}
}

func FuzzAs(f *testing.F) {
	f.Add("[Container]\nImage=a\nVolume=v1:/d \\\n\nPodmanArgs=-v 'x y:/d' --secret=k\n[Service]\nExecStop=docker stop pg ; x \\")
	f.Fuzz(func(t *testing.T, text string) {
		before, err := unit.Parse("a.service", []byte(text))
		files, problems := As("s", append([]File{{Name: "a.service", Text: []byte(text)}}, neighbours...))
		if err != nil || len(problems) > 0 {
			return
		}
		after, err := unit.Parse("s-a.service", files[0].Text)
		if err != nil || after.AppliedAs() != "s" {
			t.Fatalf("%v\n%s", err, files[0].Text)
		}
		keys := map[int]string{}
		after.Each(func(_, key string, v unit.Value) { keys[v.Line] = key })
		before.Each(func(_, key string, v unit.Value) {
			if keys[v.Line] != key {
				t.Fatalf("%s= has left line %d:\n%s", key, v.Line, files[0].Text)
			}
		})
	})
}

func TestCopyHasStateVolumesOfItsOwn(t *testing.T) {
	const text = "[Service]\nExecStart=/bin/true\nStateDirectory=app %N/eu\n[X-Cluster]\nCopies=2\n"
	files, problems := As("s", []File{{Name: "web.service", Text: []byte(text)}})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	l, err := container.Load(files[0].Name, files[0].Text)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(l.File.Volumes(files[0].Name)); got != "[state.s-app state.s-web..eu]" {
		t.Errorf("the volumes are %s", got)
	}
}

func TestAnExternalVolumeKeepsItsName(t *testing.T) {
	const mounts = "[Container]\nImage=app\nVolume=fixtures:/f\nVolume=own:/o\n"
	const external = "[X-Cluster]\nExternalVolume=fixtures\n"
	if got := renamed("web.service", mounts+external); !strings.Contains(got, "Volume=fixtures:/f\nVolume=s-own:/o") {
		t.Errorf("got %s", got)
	}
	files := []File{{Name: "a.service", Text: []byte(mounts)}, {Name: "b.service", Text: []byte(mounts + external)}}
	_, problems := As("s", files)
	if len(problems) != 1 || problems[0].Index != 0 || !strings.Contains(problems[0].Fix, "ExternalVolume=fixtures") {
		t.Errorf("a file that lacks the line gets a volume of its own: %+v", problems)
	}
}

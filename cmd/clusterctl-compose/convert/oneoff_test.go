package convert

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// checkParts compares a text with parts that are separated by |. One that begins with ! must be missing.
func checkParts(t *testing.T, text, parts string) {
	t.Helper()
	for part := range strings.SplitSeq(parts, "|") {
		if part, unwanted := strings.CutPrefix(part, "!"); strings.Contains(text, part) == unwanted {
			t.Errorf("%q is there: %t, in:%s", part, unwanted, text)
		}
	}
}

func TestOneOffCopies(t *testing.T) {
	const (
		db         = "\n  db: {image: busybox, environment: {OTHER: $PW}, volumes: ['./data:/data', /anonymous]}"
		replicated = "volumes: ['store:/store']\nvolumes: {store: {x-cluster: {Copies: 2, MaxLoss: 30s}}}"
	)
	type flags = compose.OneOff
	running := []unit.Name{"shop-web.service", "shop-db.service"}
	for _, test := range []struct {
		name, keys string
		flags      flags
		want       string
	}{
		{"it waits", "command: serve\n    entrypoint: /init", flags{},
			"# shop-web-run-1.container|Exec=serve|/init|clusterd.one-off=yes|!web of shop"},
		{"it is never restarted or checked", "restart: on-failure:3\n    healthcheck: {test: check, start_interval: 1s}", flags{}, "!Restart|!StartLimit|!check|HealthCmd=none"},
		{"it gets no traffic", "ports: ['80:80']\n    container_name: www\n    x-cluster: {Route: a.test, Name: w, Address: 192.0.2.1/24}", flags{}, "!Publish|!Route|!alias|!\nName=|!Address|Network=shop_default.network\n"},
		{"unless it asks", "ports: ['80:80']", flags{ServicePorts: true, UseAliases: true, Name: "mine"}, "PublishPort=80:80|alias=web|alias=mine"},
		{"other ports", "ports: ['80:80']", flags{Publish: []string{"81:82"}}, "PublishPort=81:82|!80:80"},
		{"a fixed address stays the service's", "networks: {n: {ipv4_address: 10.9.0.5}}\nnetworks: {n: {ipam: {config: [{subnet: 10.9.0.0/24}]}}}", flags{}, "!10.9.0.5|shop_n.network"},
		{"replicas", "deploy: {replicas: 3, placement: {max_replicas_per_node: 1}, update_config: {parallelism: 2}}", flags{}, "!Instances|!Conflicts|!MinAvailable|!@"},
		{"no replicas", "scale: 0", flags{}, "!Start=no"},
		{"a global service", "deploy: {mode: global}\n    volumes: ['store:/store']\nvolumes: {store: }", flags{}, "!Global|Data=fresh"},
		{"a scheduled job", "x-cluster: {OnCalendar: daily}", flags{}, "!oneshot|!daily"},
		{"only its own secrets and seeds", "environment: {A: $PW}" + db, flags{}, "secret shop-env.A|!OTHER|!seed|!shop-db"},
		{"a seed that it shares", "volumes: ['./data:/data']" + db, flags{}, "seed shop_path.data"},
		{"a variable overrides a secret", "environment: {A: $PW}", flags{Variables: []string{"A=1", "PW", "UNSET"}}, "!shop-env.A|!Environment|[A=1 PW=hunter2]"},
		{"a missing file of variables", "", flags{EnvFiles: []string{"missing"}}, "error: --env-from-file: "},
		{"an anonymous volume is fresh", "volumes: [/cache]", flags{}, "target=/cache|!shop_service"},
		{"but not another service's", "volumes_from: [db]" + db, flags{}, "shop_service.db.anonymous"},
		{"a volume is replicated from its first write", replicated, flags{}, "shop_store|Copies=2"},
		{"a running service decides about its copies", replicated, flags{Launched: running}, "shop_store|!Copies|!MaxLoss"},
		{"it follows a running service", "x-cluster: {MachineOf: db}" + db, flags{Launched: running}, "MachineOf=shop-db.service"},
		{"but no stopped one", "x-cluster: {MachineOf: db}" + db, flags{}, "!MachineOf"},
		{"dependencies", "depends_on: [db]" + db, flags{}, "After=shop-db.service|!Service=web\n"},
		{"no dependencies", "depends_on: [db]" + db, flags{NoDeps: true}, "!After|!X-Compose"},
		{"an entrypoint drops the command", "command: serve", flags{Entrypoint: new("sh -c 'a b'")}, "a b|!serve"},
		{"a command keeps the entrypoint", "command: serve\n    entrypoint: [tini, --]", flags{HasCommand: true}, `"tini","--"|!serve`},
		{"an empty entrypoint", "entrypoint: /init", flags{Entrypoint: new("")}, "Entrypoint=\n"},
		{"other settings", "user: www\n    cap_drop: [NET_RAW]", flags{User: "7", WorkDir: "/w", Labels: []string{"a=b"}, CapAdd: []string{"NET_RAW"}}, "User=7|!www|WorkingDir=/w|a=b|!DropCap"},
		{"hooks", "post_start: [{command: warm}]", flags{}, "!warm|are not run"},
		{"its image is built", "build: ./data\n  db: {build: ./data}", flags{}, "shop-web.build|!shop-db.build"},
		{"further volumes", replicated, flags{Volumes: []string{"other:/store", "./data:/in:ro", "/srv/a:/a"}}, "other:/store|!shop_store|./data:/in|not of this computer"},
		{"it can't write here", "", flags{Volumes: []string{"./data:/out"}}, "error: --volume: "},
		{"a bad port", "", flags{Publish: []string{"a:b"}}, "error: --publish: "},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := requestFor(t, web+"    "+test.keys, "data/Dockerfile", "FROM scratch\n")
			r.OneOff = &test.flags
			r.OneOff.Service, r.OneOff.ID = "web", "1"
			p := Project(t.Context(), r)
			if len(p.Errors) > 0 {
				checkParts(t, "error: "+strings.Join(p.Errors, "\n"), test.want+"|error: --")
				return
			}
			text := readable(p) + fmt.Sprint(p.Plan, p.Variables)
			for _, s := range p.Needs.Secrets {
				text += "\nsecret " + s.Name
			}
			for _, s := range p.Needs.Seeds {
				text += "\nseed " + s.Volume
			}
			checkParts(t, text, test.want)
			if len(p.Files) > 0 {
				return // clusterctl bundles them before the unit is valid
			}
			loaded, err := container.Load("shop-web-run-1.service", p.Units[len(p.Units)-1].Text)
			if err == nil {
				_, err = loaded.File.Options("shop-web-run-1.service")
			}
			if err != nil {
				t.Errorf("%v, in:%s", err, text)
			}
		})
	}
}

func TestOneOffReadsVariablesInUTF16(t *testing.T) {
	r := requestFor(t, web, "run.env", "\xff\xfeA\x00=\x00\xe4\x00\r\x00\n\x00")
	file := filepath.Join(filepath.Dir(r.Files[0]), "run.env")
	r.OneOff = &compose.OneOff{Service: "web", ID: "1", EnvFiles: []string{file}}
	p := Project(t.Context(), r)
	if len(p.Errors) > 0 || !slices.Equal(p.Variables, []string{"A=ä"}) {
		t.Errorf("got %q and the errors %q", p.Variables, p.Errors)
	}
}

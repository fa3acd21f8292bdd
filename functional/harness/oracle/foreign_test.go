package oracle

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
)

func TestForeignProjectsStayInside(t *testing.T) {
	for keys, want := range map[string]string{
		`volumes: ["../data:/a", "/srv/a:/b", "/devel:/c"]`: "<nil>",
		`volumes: ["../../data:/a"]`:                        "outside its repository",
		`env_file: /srv/app.env`:                            "outside its repository",
		`label_file: ~/labels`:                              "outside its repository",
		`secrets: [key]`:                                    "outside its repository",
		`build: ../..`:                                      "outside its repository",
		`security_opt: ["seccomp=/srv/a.json"]`:             "outside its repository",
		`extends: {file: ../../a.yaml, service: a}`:         "outside the project",
		`volumes: ["share:/a"]`:                             "a server",
		`volumes: ["/:/a"]`:                                 "binds",
		`volumes: ["/srv/../proc/1:/a"]`:                    "binds",
		`volumes: ["kernel:/a"]`:                            "binds",
		`devices: [/dev/fuse]`:                              "binds",
		`privileged: true`:                                  "privileged",
	} {
		_, err := foreign(t, "a", "services: {web: {image: a, "+keys+`}}
secrets: {key: {file: /srv/key}}
volumes: {share: {driver_opts: {type: nfs}}, kernel: {driver_opts: {o: bind, device: /sys}}}`)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", keys, err, want)
		}
	}
}

func TestNothingForeignRunsOrIsCalled(t *testing.T) {
	const text = `services:
  web:
    image: strange
    build: strange
    entrypoint: strange
    command: strange
    healthcheck: {test: strange}
    post_start: [{command: strange}]
    pre_stop: [{command: strange}]
    dns: strange
    logging: {driver: syslog, options: {syslog-address: strange}}
    environment: [KEPT=1]
    ports: ["80:81"]`
	m := newMembers([]*Project{project(t, "first", text), project(t, "second", text)})[1]
	override := filepath.Join(t.TempDir(), "override.yaml")
	if err := os.WriteFile(override, []byte(m.override(1, false)), 0o644); err != nil {
		t.Fatal(err)
	}
	options, err := cli.NewProjectOptions([]string{filepath.Join(m.Root, m.File), override})
	if err != nil {
		t.Fatal(err)
	}
	merged, err := options.LoadProject(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if all, _ := merged.MarshalYAML(); strings.Contains(string(all), "strange") || !strings.Contains(string(all), "KEPT") {
		t.Errorf("the merged file is:\n%s", all)
	}
	ports, call := merged.Services["web"].Ports, m.portCalls(m.model.Services["web"], "machine", "m1")[0]
	if len(ports) != 1 || ports[0].Published == "80" {
		t.Fatalf("the first project has port 80, and the second %v", ports)
	}
	if call.Address != "m1:"+ports[0].Published || call.Subject != "machine:80/tcp" {
		t.Errorf("want a call of the new port under the old name, got %v", call)
	}
}

func TestBatches(t *testing.T) {
	for _, c := range []struct {
		first, second     string
		servicesMax, want int
	}{
		{`ports: ["80:80"]`, `ports: ["80:80"]`, 2, 1},
		{`init: true`, `init: true`, 1, 2},
		{`container_name: web`, `container_name: web`, 2, 2},
		{`networks: [proxy]`, `networks: [proxy]`, 2, 2},
		{`volumes: ["/srv/a:/a"]`, `volumes: ["/srv/a/b:/a"]`, 2, 2},
		{`volumes: ["/srv/a:/a"]`, `volumes: ["/srv/ab:/a"]`, 2, 1},
	} {
		const file = "services: {web: {image: a, %s}}\nnetworks: {proxy: {external: true}}"
		projects := []*Project{project(t, "first", fmt.Sprintf(file, c.first)), project(t, "second", fmt.Sprintf(file, c.second))}
		if got := len(Batches(projects, c.servicesMax)); got != c.want {
			t.Errorf("%v: got %d batches", c, got)
		}
	}
}

package compose

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

const sharingServices = `x-all: &all {image: busybox, init: true, network_mode: none, command: sleep infinity, stop_signal: SIGKILL}
services:
`

const mediaProject = sharingServices + `  tv: {<<: *all, volumes: ["./config:/etc/app:rw", "/srv/media:/media:ro", "bound:/bin", "./own.conf:/own.conf:ro"]}
  db: {<<: *all, network_mode: bridge, command: httpd -f -h /shared, ports: ["127.0.0.1:5432:80"], volumes: ["../shared:/shared"]}
  home: {<<: *all, network_mode: host, depends_on: [db], volumes: ["/etc/mydns:/etc/dns", "/etc/stick.conf:/stick:ro"]}
volumes:
  bound: {driver_opts: {type: none, o: bind, device: /srv/bound}}
`

const fetchProject = sharingServices + `  get: {<<: *all, volumes: ["/srv/media/films:/films"]}
  read: {<<: *all, volumes: ["../shared:/shared:ro"]}
`

// TestComposeSharesMachines runs two projects that assume one machine on three.
func TestComposeSharesMachines(t *testing.T) {
	cluster.TakeTurn(t)
	c, dir := cluster.Boot(t, cluster.Servers(lab.Options{Name: "sharing", Machines: 3})), t.TempDir()
	write := func(name, text string) {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o600), os.Chown(file, 1000, 1000)); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{"media/compose.yaml": mediaProject, "fetch/compose.yaml": fetchProject,
		"media/config/a.conf": "one", "media/own.conf": "own", "shared/first": "first"} {
		write(name, text)
	}
	c.Must("m3", "sh", "-c", "mkdir -p /srv/media /srv/bound && touch /srv/media/list")
	c.Must("m2", "touch", "/etc/stick.conf")
	media := filepath.Join(dir, "media")
	c.Ctl("apply", "--yes", media)
	c.Ctl("apply", "--yes", filepath.Join(dir, "fetch"))
	c.Ctl("exec", "fetch-get", "--", "sh", "-c", "echo film >/films/new")
	c.Ctl("exec", "media-db", "--", "sh", "-c", "echo rows >/shared/rows")
	for _, step := range [][3]string{
		{"media-tv", "cat /media/films/new", "film"},
		{"media-tv", "touch /etc/app/new && cat /etc/app/a.conf", "one"},
		{"media-tv", "stat -c %u:%a /own.conf", "1000:600"},
		{"media-home", "wget -qO- 127.0.0.1:5432/rows", "rows"},
		{"fetch-read", "cat /shared/rows", "rows"},
	} {
		if got := strings.TrimSpace(c.Ctl("exec", step[0], "--", "sh", "-c", step[1])); got != step[2] {
			t.Errorf("%s: %s: got %q, want %q", step[0], step[1], got, step[2])
		}
	}
	c.Must("m3", "test", "-f", "/srv/bound/busybox")

	refuses := func(want bool) {
		t.Helper()
		if r := c.Try("apply", "--dry-run", media); (r.Code != 0) != want ||
			strings.Contains(r.Stderr, "does not get") != want || strings.Contains(r.Stderr, "may have") {
			t.Errorf("want a refusal for its edits: %v; got %v", want, r)
		}
	}
	refuses(false)
	write("media/config/a.conf", "two")
	refuses(true)
	c.In(media, "compose", "cp", "./config/a.conf", "tv:/etc/app/a.conf")
	refuses(false)
}

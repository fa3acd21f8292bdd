package compose

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

var dockerCompose = flag.String("docker-compose", "", "program of Docker Compose, whose config command rewrites "+habitsConfig)

// habitsConfig has a line for each project of habits.txtar, from Docker Compose 5.5.1.
const habitsConfig = "functional/testdata/habits.jsonl"

// composeConfig is the part of docker compose config that is compared.
type composeConfig struct {
	Dir      string                    `json:"dir"`
	Name     string                    `json:"name"`
	Services map[string]composeService `json:"services"`
}

type composeService struct {
	Entrypoint  []string           `json:"entrypoint,omitempty"`
	Command     []string           `json:"command"`
	Environment map[string]*string `json:"environment,omitempty"`
	Volumes     []struct {
		Target   string `json:"target"`
		ReadOnly bool   `json:"read_only,omitempty"`
	} `json:"volumes,omitempty"`
	Ports []struct {
		HostIP    string `json:"host_ip,omitempty"`
		Published string `json:"published"`
		Target    int    `json:"target"`
		Protocol  string `json:"protocol"`
	} `json:"ports,omitempty"`
}

// habit is one project on a cluster.
type habit struct {
	*cluster.Cluster
	composeConfig
	path string
	said cluster.Result // by apply
}

// TestComposeHabits starts 40 projects side by side, and compares each container with what Docker
// Compose says of its service.
func TestComposeHabits(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "habits", Machines: 3}))
	habits := readHabits(c)
	c.Must("m3", "sh", "-c", "mkdir -p /srv/films && touch /srv/films/list")
	c.Ctl("ingress", "enable")

	var applies sync.WaitGroup
	atOnce := make(chan struct{}, 5)
	for _, h := range habits {
		applies.Go(func() {
			atOnce <- struct{}{}
			h.said = c.TryIn(h.path, slices.Concat([]string{"apply", "--yes", "."}, h.flags())...)
			<-atOnce
		})
	}
	applies.Wait()
	for _, h := range habits {
		t.Run(h.Dir, func(t *testing.T) {
			if h.Cluster = cluster.New(t, c.Lab); h.said.Code != 0 {
				t.Fatal(h.said)
			}
			h.check()
			for name, want := range h.Services {
				h.compare(name, want)
			}
			if again := h.TryIn(h.path, slices.Concat([]string{"apply", "--dry-run", "."}, h.flags())...); again.Code != 0 {
				t.Errorf("a second apply would change something: %v", again)
			}
		})
	}
}

func readHabits(c *cluster.Cluster) (habits []*habit) {
	archive, err := os.ReadFile("functional/testdata/habits.txtar")
	if err != nil {
		c.Fatal(err)
	}
	top := console.Unpack(c, string(archive))
	dirs, _ := filepath.Glob(top + "/*")
	if *dockerCompose != "" {
		recordHabits(c, dirs)
	}
	recorded, err := os.ReadFile(habitsConfig)
	if err != nil {
		c.Fatal(err)
	}
	for line := range strings.Lines(strings.ReplaceAll(string(recorded), "$$", "$")) { // config writes what it could read again
		h := &habit{}
		if err := json.Unmarshal([]byte(line), &h.composeConfig); err != nil {
			c.Fatal(err)
		}
		h.path = filepath.Join(top, h.Dir)
		habits = append(habits, h)
	}
	if len(habits) != len(dirs) {
		c.Fatalf("%s has %d of %d projects; rewrite it with -docker-compose PROGRAM", habitsConfig, len(habits), len(dirs))
	}
	return habits
}

func recordHabits(c *cluster.Cluster, dirs []string) {
	var lines []byte
	for _, dir := range dirs {
		h := habit{path: dir, composeConfig: composeConfig{Dir: filepath.Base(dir)}}
		cmd := exec.CommandContext(c.Context(), *dockerCompose, append(h.flags(), "config", "--format", "json")...)
		cmd.Dir = dir
		out, err := cmd.Output()
		if err != nil || json.Unmarshal(out, &h.composeConfig) != nil {
			c.Fatalf("%s: %v: %s", h.Dir, err, out)
		}
		line, _ := json.Marshal(h.composeConfig)
		lines = append(append(lines, line...), '\n')
	}
	if err := os.WriteFile(habitsConfig, lines, 0o644); err != nil {
		c.Fatal(err)
	}
}

// checks returns the lines of the project's file of that name, as their two parts.
func (h *habit) checks() (all [][2]string) {
	text, _ := os.ReadFile(filepath.Join(h.path, "checks")) // some have none
	for line := range strings.Lines(string(text)) {
		kind, rest, _ := strings.Cut(strings.TrimSpace(line), ": ")
		all = append(all, [2]string{kind, rest})
	}
	return all
}

func (h *habit) flags() []string {
	if all := h.checks(); len(all) > 0 && all[0][0] == "flags" {
		return strings.Fields(all[0][1])
	}
	return nil
}

// running returns a unit of a service, and its machine. Both are empty if the service is not meant to run.
func (h *habit) running(service string) (name, machine string) {
	stem := h.Name + "-" + strings.ReplaceAll(service, ".", "-")
	all := h.Units(stem + "*")
	for _, u := range all {
		if len(u.States) > 0 && u.States[0].Sub == "running" {
			return u.Name, u.States[0].Hostname
		}
	}
	if !slices.Contains([]string{"order-migrate", "restart-once", "replicas-spare"}, stem) {
		h.Eventually(stem+" runs", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(h.Units(stem + "*"))
			return seen, strings.Contains(seen, "/running")
		})
		return h.running(service)
	}
	return "", ""
}

func (h *habit) check() {
	for _, check := range h.checks() {
		switch kind, text := check[0], check[1]; kind {
		case "flags":
		case "says":
			if !strings.Contains(h.said.Stdout+h.said.Stderr, text) {
				h.Errorf("apply does not say %q: %v", text, h.said)
			}
		case "hides":
			if seen := h.Ctl("cat", h.Name+"-*") + h.In(h.path, "convert", ".") + h.said.String(); strings.Contains(seen, text) {
				h.Errorf("%q is visible:\n%s", text, seen)
			}
		case "serves":
			v := website.Visit(h.Cluster, "10.77.0.11", false)
			h.Eventually(text+" is served", cluster.Soon, func() (string, bool) {
				body, err := v.Request("GET", "https://"+text+"/passwd")
				return fmt.Sprint(body, err), err == nil && strings.HasPrefix(body, "root:")
			})
		case "together":
			a, b, _ := strings.Cut(text, " ")
			_, here := h.running(a)
			if _, there := h.running(b); here != there {
				h.Errorf("%s is on %s, and %s on %s", a, here, b, there)
			}
		default:
			h.Eventually(kind+": "+text, cluster.Soon, func() (string, bool) {
				name, machine := h.running(kind)
				r := h.Try("exec", "--machine", machine, name, "sh", "-c", text)
				return r.String(), r.Code == 0
			})
		}
	}
}

var (
	ownVariables = regexp.MustCompile(`^(PATH|HOME|HOSTNAME|container|CLUSTER_FENCE_TOKEN)=`)
	ownMounts    = regexp.MustCompile(`^/$|^/(proc|sys|dev|run|tmp|etc/(hosts|hostname|resolv.conf))($|/)`)
)

// compare holds a service's container against its configuration.
func (h *habit) compare(service string, want composeService) {
	name, machine := h.running(service)
	if name == "" {
		return
	}
	inside := func(argv ...string) string {
		return h.Ctl(slices.Concat([]string{"exec", "--machine", machine, name}, argv)...)
	}
	parts := strings.Split(inside("sh", "-c", "for f in cmdline environ mounts; do cat /proc/1/$f; printf '\\1'; done"), "\x01")
	words := func(text string) []string { return strings.Split(strings.TrimSuffix(text, "\x00"), "\x00") }

	if got, want := words(parts[0]), slices.Concat(want.Entrypoint, want.Command); !slices.Equal(got, want) {
		h.Errorf("%s runs %q, want %q", service, got, want)
	}
	var variables []string
	for key, value := range want.Environment {
		if value != nil {
			variables = append(variables, key+"="+*value)
		}
	}
	got := slices.DeleteFunc(words(parts[1]), ownVariables.MatchString)
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(variables))) {
		h.Errorf("%s has the variables %q, want %q", service, got, variables)
	}

	readOnly := map[string]bool{}
	for line := range strings.Lines(parts[2]) {
		if f := strings.Fields(line); !ownMounts.MatchString(f[1]) {
			readOnly[strings.ReplaceAll(f[1], `\040`, " ")] = strings.HasPrefix(f[3], "ro")
		}
	}
	mounts := map[string]bool{}
	for _, v := range want.Volumes {
		mounts[v.Target] = v.ReadOnly
	}
	// config lists neither volumes_from nor secrets among the volumes.
	if more := h.Dir == "from" && service == "backup" || h.Dir == "secrets"; !more && !maps.Equal(readOnly, mounts) {
		h.Errorf("%s has these mounts, read-only or not: %v; want %v", service, readOnly, mounts)
	}

	for _, p := range want.Ports {
		address := p.HostIP
		if address == "" {
			address = machine
		}
		if p.Protocol == "udp" { // busybox can't listen, but the kernel counts what nobody takes
			unheard := func() string { return inside("awk", "/^Udp: [0-9]/ {print $3}", "/proc/net/snmp") }
			before := unheard()
			if h.Must(machine, "bash", "-c", "echo >/dev/udp/"+address+"/"+p.Published); unheard() == before {
				h.Errorf("%s gets no datagram that is sent to port %s", service, p.Published)
			}
		} else {
			inside("sh", "-c", fmt.Sprintf("httpd -p %d || true", p.Target)) // it fails if the service listens there
			h.Must(machine, "curl", "-s", "-o", "/dev/null", "http://"+address+":"+p.Published)
		}
	}
}

package oracle

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// foreign loads a compose file that is in a subdirectory of its repository.
func foreign(t *testing.T, name, text string) (*Project, error) {
	t.Helper()
	root := t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "app"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "app/compose.yaml"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return Foreign(t.Context(), name, root, "app/compose.yaml")
}

func project(t *testing.T, name, text string) *Project {
	t.Helper()
	p, err := foreign(t, name, text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// history has web and db running, and some changes at one step: "service|kind|subject|peer|value; …".
func history(t *testing.T, at Step, changes string) History {
	t.Helper()
	var text string
	for _, step := range Steps {
		text += fmt.Sprintf("== %s; ", step)
		if step == Up {
			text += "web|running|||1; db|running|||1; "
		}
		if step == at && changes != "" {
			text += changes + "; "
		}
	}
	h, err := ParseHistory(strings.NewReplacer("|", "\t", "; ", "\n").Replace(text))
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestCompare(t *testing.T) {
	p := project(t, "shop", `services: {db: {image: a, tmpfs: /t}, web: {image: a, cap_add: [MKNOD], volumes: ["./conf:/conf", "./inner:/conf/inner"]}}`)
	const readOnly = "files ./conf travels with its units; they can't write to it"
	for _, c := range []struct {
		name                     string
		step                     Step
		docker, here, plan, want string
	}{
		{"equal", Up, "web|variable|A||1", "web|variable|A||1", "", ""},
		{"a lasting difference counts once", Up, "web|variable|A||1", "web|variable|A||2", "", "UNNAMED variable"},
		{"a missing fact", Update, "web|variable|A||1", "", "", "UNNAMED variable"},
		{"an additional fact", Update, "", "web|capability|SYS_ADMIN||effective", "", "UNNAMED capability"},
		{"service and subject are named", Up, "web|process|tty||yes", "", "services.web.tty: no effect", "named process"},
		{"among other services", Up, "web|process|tty||yes", "", "services.db.tty (also in web): no effect", "named process"},
		{"another service is named", Up, "web|process|tty||yes", "", "services.web-2.tty: no effect", "UNNAMED process"},
		{"both are named, but apart", Up, "web|process|tty||yes", "", "services.web.init\nservices.db.tty", "UNNAMED process"},
		{"a line about a service does not excuse its name", Up, "web|name|db|db|yes", "", "services.db.tty: no effect", "UNNAMED name"},
		{"a path is named for all its users", Up, "web|writable|/conf||yes", "", readOnly, "named writable"},
		{"that does not excuse its owner", Up, "web|owner|/conf/a||1:1", "", readOnly, "UNNAMED owner"},
		{"nor a mount inside it", Up, "web|writable|/conf/inner||yes", "", readOnly, "UNNAMED writable"},
		{"nor is lost data excused by its volume", Crash, "web|written|/conf|web|0:0", "", "volume ./conf is kept in a volume", "UNNAMED written"},
		{"a failed command is never excused", Up, "", "*|command|||fails", "* command fails", "UNNAMED command"},
		{"a missing service is one difference", Up, "db|variable|A||1; web|name|db|db|yes", "db|running|||(none)", "", "UNNAMED running"},
		{"a service is left out", Up, "", "db|running|||(none)", "db is left out", "named running"},
		{"only its variable is left out", Up, "", "db|running|||(none)", "services.db.environment.A: it is left out", "UNNAMED running"},
		{"a service starts at the boot", Reboot, "db|running|||(none)", "", "", "intended running, UNNAMED running"}, // and outlives down
		{"the layer is lost at a crash", Crash, "db|layer|written||yes", "db|layer|written||no", "", "UNNAMED layer"},
		{"the layer can't be written", Write, "db|layer|written||yes", "db|layer|written||no", "", "UNNAMED layer"},
		{"a capability of the table", Up, "db|capability|MKNOD||effective", "", "", "intended capability"},
		{"docker resets a tmpfs", Crash, "db|mode|/t||drwxr-xr-x", "db|mode|/t||drwx------", "", "intended mode, UNNAMED mode"}, // but not at an update
		{"but no other mount", Crash, "web|mode|/conf||drwxr-xr-x", "web|mode|/conf||drwx------", "", "UNNAMED mode"},
		{"a capability that the file adds", Up, "web|capability|MKNOD||effective", "", "", "UNNAMED capability"},
	} {
		var got []string
		for _, d := range Compare(p, history(t, c.step, c.docker), &Result{History: history(t, c.step, c.here), Plan: c.plan}, Steps...) {
			got = append(got, fmt.Sprint(d.Verdict, " ", d.Kind))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestReplicasThatDisagreeShowAllValues(t *testing.T) {
	r, k := Report{}, Key{Service: "web"}
	for _, value := range []string{"yes", "no", "yes"} {
		r.add(k, value)
	}
	if r[k] != "no ¦ yes" {
		t.Errorf("got %q", r[k])
	}
}

func TestDamagedHistoryIsRefused(t *testing.T) {
	whole := history(t, Up, "").String()
	for _, text := range []string{"", strings.TrimSuffix(whole, "== down\n"), whole + "web\trunning\n"} {
		if _, err := ParseHistory(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestManualPrintsTheTable(t *testing.T) {
	table := "| | With docker | Here |\n|---|---|---|\n"
	for _, row := range Intended {
		table += fmt.Sprintf("| %s | %s | %s |\n", row.Subject, row.Docker, row.Here)
	}
	page, err := os.ReadFile("../../../cmd/manual/pages/reference/compose-files.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "\n\n"+table+"\n") {
		t.Errorf("compose-files.md must have this table:\n%s", table)
	}
}

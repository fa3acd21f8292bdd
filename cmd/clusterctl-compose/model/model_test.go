package model

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// web is three lines.
const web = "services:\n  web:\n    image: busybox\n"

// load loads a compose file beside other files, given as names and contents. PW is set in .env.
func load(t *testing.T, text string, files ...string) (*Model, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	for file := range slices.Chunk(append([]string{".env", "PW=hunter2\n", "compose.yaml", text}, files...), 2) {
		if err := os.MkdirAll(filepath.Dir(file[0]), 0o755); err != nil {
			t.Fatal(err)
		} else if err := os.WriteFile(file[0], []byte(file[1]), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return Load(t.Context(), compose.Request{Files: []string{"compose.yaml"}, Name: "shop"})
}

func TestIsPrivate(t *testing.T) {
	const other = "services: {web: {image: busybox, environment: [Q, 'A=${PW}']}}"
	for _, tt := range []struct {
		name, text      string
		files           []string
		variable, value string
		private         bool
	}{
		{"written out", web + "    environment: {A: b}", nil, "A", "b", false},
		{"written out as in .env", web + "    environment: {PW: hunter2}", nil, "PW", "hunter2", false},
		{"a number", web + "    environment: {A: 1}", nil, "A", "1", false},
		{"a default", web + "    environment: ['A=${NOT_SET:-b}']", nil, "A", "b", false},
		{"the project's name", web + "    environment: {A: $COMPOSE_PROJECT_NAME}", nil, "A", "shop", false},
		{"empty", web + "    env_file: a.env", []string{"a.env", "A=\n"}, "A", "", false},
		{"written over an env_file", web + "    env_file: .env\n    environment: {PW: b}", nil, "PW", "b", false},
		{"in a mapping", web + "    environment: {A: 'x:${PW}@y'}", nil, "A", "x:hunter2@y", true},
		{"in a list", web + "    environment: [A=$PW]", nil, "A", "hunter2", true},
		{"in a default", web + "    environment: ['A=${NOT_SET:-${PW}}']", nil, "A", "hunter2", true},
		{"a name alone in a list", web + "    environment: [PW]", nil, "PW", "hunter2", true},
		{"a name alone in a mapping", web + "    environment:\n      PW:", nil, "PW", "hunter2", true},
		{"a name with a dot", web + "    environment: {a.b: $PW}", nil, "a.b", "hunter2", true},
		{"from an anchor", "x-e: &e {A: $PW}\n" + web + "    environment: {<<: *e}", nil, "A", "hunter2", true},
		{"from an extended file", web + "    extends: {file: b.yaml, service: web}", []string{"b.yaml", other}, "A", "hunter2", true},
		{"from an included .env", "include: [sub/b.yaml]", []string{"sub/b.yaml", other, "sub/.env", "Q=b\n"}, "Q", "b", true},
		{"from an env_file", web + "    env_file: a.env", []string{"a.env", "export A='b c' # d\n"}, "A", "b c", true},
		{"from a raw env_file", web + "    env_file: [{path: a.env, format: raw}]", []string{"a.env", "\ufeffA=\"$b # c\r\n\r\n#A=d\r\n"}, "A", `"$b # c`, true},
		{"from .env in UTF-16", web + "    environment: [A=$Q]", []string{".env", "\xff\xfeQ\x00=\x00b\x00"}, "A", "b", true},
		{"from an env_file in UTF-16", web + "    env_file: a.env", []string{"a.env", "\xff\xfeA\x00=\x00b\x00"}, "A", "b", true},
		{"from Windows", "\ufeff" + strings.ReplaceAll(web, "\n", "\r\n") + "    environment:\r\n      - A=$Q\r\n", []string{".env", "\ufeffQ=b\r\n"}, "A", "b", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, err := load(t, tt.text, tt.files...)
			if err != nil {
				t.Fatal(err)
			}
			value, given := m.Services["web"].Environment.ToMapping()[tt.variable]
			if private := m.IsPrivate("web", tt.variable); !given || value != tt.value || private != tt.private {
				t.Errorf("%s is %q, private: %v; want %q, %v", tt.variable, value, private, tt.value, tt.private)
			}
		})
	}
}

func TestErrors(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		files      []string
		want       string // the beginning of its only line
	}{
		{"YAML", web + "\tuser: a", nil, "compose.yaml:4: "},
		{"an unknown key", web + "    imag: a", nil, "compose.yaml:4: services.web.imag is an unknown key; correct"},
		{"in an included file", "include: [b.yaml]", []string{"b.yaml", web + "    imag: a"}, "b.yaml:4: services.web.imag is an unknown key"},
		{"interpolation", web + "    environment:\n      - A=b\n      - B=${C:d}", nil, "compose.yaml:6: services.web.environment: B=${C:d} has a ${ that begins no variable; write"},
		{"interpolation in a block", web + "    command: |\n      a\n      b ${#c}\n      d\n", nil, "compose.yaml:6: services.web.command: b ${#c} has a ${"},
		{"a required variable", web + "    user: ${NOT_SET:?}", nil, "compose.yaml:4: services.web.user: required variable NOT_SET"},
		{"a missing env_file", web + "    env_file: a.env", nil, "compose.yaml:4: env file a.env not found"},
		{"an include of itself", "include: [compose.yaml]\n" + web, nil, "compose.yaml:1: include cycle detected: compose.yaml includes compose.yaml; remove"},
		{"a remote include", "include: ['oci://example.invalid/a']\n" + web, nil, "compose.yaml:1: oci://example.invalid/a is remote, and is not fetched"},
		{"a remote include of an include", "include: [b.yaml]", []string{"b.yaml", "include: ['https://example.invalid/a.git']"}, "b.yaml:1: https://example.invalid/a.git is remote"},
		{"a remote extends", web + "    extends: {file: 'git@example.invalid:a', service: a}", nil, "compose.yaml:4: git@example.invalid:a is remote"},
		{"a value as a port", web + "    ports: ['${PW}:80']", nil, "compose.yaml:4: invalid hostPort: ${PW};"},
		{"a value as a size", web + "    mem_limit: $PW", nil, `compose.yaml:4: services.web.mem_limit: invalid size: '${PW}'`},
		{"a value of two lines", web + "    read_only: $PW", []string{".env", "PW='hunter2\nhunter2'"}, "compose.yaml:4: services.web.read_only: invalid boolean: ${PW};"},
		{"an open quote in .env", web, []string{".env", "A=\"hunter2\n"}, ".env: a value begins with a quote that is not closed"},
		{"a ${ in .env", web, []string{".env", "A=hunter2${\n"}, ".env: a value has a ${"},
		{"a bad name in an env_file", web + "    env_file: a.env", []string{"a.env", "A=b\nC$=hunter2\n"}, "a.env:2: the line does not begin with a variable's name"},
		{"UTF-16 without a mark", web, []string{".env", "A\x00=\x00"}, ".env:1: the line does not begin with a variable's name; write NAME=value in UTF-8"},
		{"a bad name in a raw env_file", web + "    env_file: [{path: a.env, format: raw}]", []string{"a.env", "A B=hunter2\n"}, "a.env: line 1: \"A B\" is not a name"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := load(t, tt.text, tt.files...)
			if err == nil || !strings.HasPrefix(err.Error(), tt.want) || strings.Contains(err.Error(), "\n") || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v\nwant one line without the password: %s", err, tt.want)
			}
		})
	}
}

func TestWarnings(t *testing.T) {
	m, err := load(t, "version: '3'\n"+web+"    # $NOT_SET\n    user: $NOT_SET\n    hostname: $NOT_SET")
	if err != nil {
		t.Fatal(err)
	}
	if w := m.Warnings; len(w) != 1 || !strings.HasPrefix(w[0], "compose.yaml:6: the variable NOT_SET is not set") {
		t.Errorf("got %q", w)
	}
}

func TestEnvFiles(t *testing.T) {
	m, err := load(t, "include: [{path: sub/b.yaml, env_file: c.env}]\n"+web+"    env_file: a.env\n  off: {image: busybox, profiles: [x], env_file: b.env}",
		"a.env", "", "c.env", "", "sub/b.yaml", "services: {db: {image: busybox, env_file: d.env}}", "sub/d.env", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{".env", "a.env", "b.env", "c.env", "sub/d.env"} {
		if !slices.Contains(m.EnvFiles, m.Abs(file)) {
			t.Errorf("%s is not among %q, so it could travel", file, m.EnvFiles)
		}
	}
}

func TestAt(t *testing.T) {
	m, err := load(t, "x-a: &a\n  user: a\n"+web+"    <<: *a\n    labels:\n      - a.b=c\n      - d=e\n    volumes:\n      - ./a:/a\n      - {type: tmpfs, target: /b}")
	if err != nil {
		t.Fatal(err)
	}
	for want, got := range map[string]compose.Place{
		"compose.yaml:5: services.web.image":    m.At("services", "web", "image"),
		"compose.yaml:2: services.web.user":     m.At("services", "web", "user"),
		"compose.yaml:9: services.web.labels.d": m.At("services", "web", "labels", "d"),
		"compose.yaml:4: services.web.tty":      m.At("services", "web", "tty"),
		"compose.yaml:12: services.web.volumes": m.Item("/b", "services", "web", "volumes"),
		"compose.yaml: networks.default":        m.At("networks", "default"),
	} {
		if got.String() != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

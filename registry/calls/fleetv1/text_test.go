package fleetv1

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

// meaning is what systemd reads of a file: each setting on a line, in order.
func meaning(t testing.TB, text []byte) string {
	t.Helper()
	file, err := unit.Parse("test.service", text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	var b strings.Builder
	file.Each(func(section, key string, v unit.Value) { fmt.Fprintf(&b, "%s %s=%s\n", section, key, v.Text) })
	return b.String()
}

func TestOptionsMeanWhatTheFileMeans(t *testing.T) {
	long := strings.Repeat("x", 5000)
	for name, text := range map[string]string{
		"lines go on":                 "[Service]\nExecStart=/bin/docker run \\\n  --name x \\\n  busybox\nRestart=always\n",
		"a key stands twice":          "[Service]\nEnvironment=A=1\nExecStart=/bin/x\nEnvironment=B=2\n",
		"an empty value drops a list": "[Service]\nExecStart=/bin/x\nExecStart=\nExecStart=/bin/y\n",
		"comments are lost":           "# one\n[Service]\n; two\nExecStart=/bin/x\n",
		"a comment amid a value":      "[Service]\nExecStart=/bin/x \\\n# why\n  --flag\nRestart=always\n",
		"the value ends the file":     "[Service]\nExecStart=/bin/x \\\n",
		"a line longer than fleet's":  "[Service]\nExecStart=/bin/x " + long + "\nRestart=always\n",
		"Windows' line ends":          "[Service]\r\nExecStart=/bin/x \\\r\n  y\r\nRestart=always\r\n",
		"blanks":                      "  [Service]\n  ExecStart =  /bin/x  \n\n",
		"fleet's own section":         "[Service]\nExecStart=/bin/x\n[X-Fleet]\nConflicts=web@*\nMachineMetadata=\"a=b\" \"c=d\"\n",
	} {
		options := Options([]byte(text))
		made, err := Text(options)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got, want := meaning(t, made), meaning(t, []byte(text)); got != want {
			t.Errorf("%s: means\n%s\nwant\n%s", name, got, want)
		}
		if again := Options(made); !slices.Equal(again, options) {
			t.Errorf("%s: a second time the options are %q, not %q", name, again, options)
		}
	}
}

func TestValueStaysAsFleetctlReadsIt(t *testing.T) {
	got := Options([]byte("[Service]\nExecStart=/bin/x \\\n  --flag\n"))
	if want := []Option{{"Service", "ExecStart", "/bin/x \\\n  --flag"}}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// What would become another setting, or swallow the next one, is refused.
func TestOptionsThatAreNotOneSetting(t *testing.T) {
	for name, o := range map[string]Option{
		"another setting in the value": {"Service", "ExecStart", "/bin/x\nUser=root"},
		"a line that isn't continued":  {"Service", "ExecStart", "/bin/sh -c 'a\nb'"},
		"another section in the value": {"Service", "ExecStart", "/bin/x\n[Install]"},
		"the next setting swallowed":   {"Service", "ExecStart", "/bin/x \\"},
		"and behind a comment":         {"Service", "ExecStart", "/bin/x \\\n# y"},
		"a comment for a name":         {"Service", "#ExecStart", "/bin/x"},
		"no name":                      {"Service", "", "/bin/x"},
		"no section":                   {"", "ExecStart", "/bin/x"},
		"a setting in the section":     {"Service]\nUser=root\n[Service", "ExecStart", "/bin/x"},
	} {
		if text, err := Text([]Option{{"Service", "Type", "simple"}, o}); err == nil {
			t.Errorf("%s: taken as\n%s", name, text)
		}
	}
}

func FuzzOptions(f *testing.F) {
	f.Add("[Service]\nExecStart=/bin/x \\\n# c\n  y\nA=\n[X]\nB=1")
	f.Add("\ufeff[a]\r\nb = c\\\r\n\r\nd=e")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := unit.Parse("test.service", []byte(text)); err != nil {
			return // such a file is in no cluster
		}
		options := Options([]byte(text))
		made, err := Text(options)
		if err != nil {
			return // refusing is fine
		}
		if again := Options(made); len(again) != len(options) {
			t.Fatalf("%d options became %d:\n%s", len(options), len(again), made)
		}
	})
}

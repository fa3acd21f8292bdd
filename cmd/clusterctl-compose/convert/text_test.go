package convert

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// arguments returns those that systemd gives nsrun for the service web.
func arguments(t *testing.T, p *compose.Project) []string {
	t.Helper()
	i := slices.IndexFunc(p.Units, func(u compose.Unit) bool { return u.Service == "web" })
	if len(p.Errors) > 0 || i < 0 {
		t.Fatalf("no unit: %q", p.Errors)
	}
	loaded, err := container.Load("shop-web.service", p.Units[i].Text)
	if err != nil {
		t.Fatalf("%v\n%s", err, p.Units[i].Text)
	}
	start, _ := loaded.File.Last("Service", "ExecStart")
	_, argv, err := unit.SplitCommand(start.Text)
	if err != nil {
		t.Fatalf("%v\n%s", err, start.Text)
	}
	expand := strings.NewReplacer("%%", "%", "$$", "$", "%", "(specifier)", "$", "(variable)")
	for i := range argv {
		argv[i] = expand.Replace(argv[i])
	}
	return argv
}

func FuzzTextSurvives(f *testing.F) {
	for _, text := range []string{"", "a b", " a ", "$A ${B} $$", "%n 50% %%", `"a"`, `'a' "b`, `a\`, `\n\x41`, "a\nb\n", "a\\\n[Service]\nUser=root", "\r\t\x01\x7f", ";", "#a", "-a", "a=b,c", "ä\u00a0", "\u2028\ufeff\u0085"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) || strings.Contains(text, "\x00") || len(text) > 1000 {
			return // no YAML file, argument or line can have it
		}
		written := strconv.QuoteToASCII(strings.ReplaceAll(text, "$", "$$"))
		argv := arguments(t, converted(t, web+fmt.Sprintf("    environment: {A: %s}\n    labels: {a: %[1]s}\n    command: [%[1]s, %[1]s]", written)))
		if !slices.Contains(argv, "--env=A="+text) || !slices.Contains(argv, "--label=a="+text) || !slices.Equal(argv[len(argv)-2:], []string{text, text}) {
			t.Fatalf("%q arrives as %q", text, argv)
		}
	})
}

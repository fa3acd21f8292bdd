package model

import (
	"fmt"
	"strings"
	"testing"
)

// repeated fills a format with 1 and 0, with 2 and 1, and so on.
func repeated(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1, i)
	}
	return b.String()
}

func TestOversizedValuesAreRefused(t *testing.T) {
	doubling := func(n int) string { return "V0=hunter2\n" + repeated(n, "V%[1]d=${V%[2]d}${NOT_SET-$V%[2]d}\n") }
	for _, tt := range []struct {
		name, text string
		files      []string
		want       string
	}{
		{".env", web, []string{".env", doubling(22)}, ".env: "},
		{"an env_file", web + "    env_file: a.env", []string{"a.env", doubling(22)}, "a.env: "},
		{"an included .env", "include: [sub/b.yaml]", []string{"sub/b.yaml", web, "sub/.env", doubling(22)}, "sub/.env: "},
		{"an env_file that repeats a value of .env", web + "    env_file: a.env", []string{".env", doubling(16), "a.env", "A=" + strings.Repeat("$V16", 40)}, "a.env: "},
		{"the compose file", web + "    user: " + strings.Repeat("$V16", 40), []string{".env", doubling(16)}, "compose.yaml:4: "},
		{"a large env file", web, []string{".env", "A=" + strings.Repeat("x", fileMax)}, ".env: "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := load(t, tt.text, tt.files...)
			got := fmt.Sprint(err)
			if !strings.HasPrefix(got, tt.want) || !strings.Contains(got, " MiB") {
				t.Errorf("got %.200q, want the limit after %q", got, tt.want)
			}
			if strings.Contains(got, "\n") || strings.Contains(got, "hunter2") {
				t.Errorf("got %.200q, want one line without a value", got)
			}
		})
	}
}

func TestEnvFilesAreCheckedWithoutWarnings(t *testing.T) {
	m, err := load(t, web+"    env_file: a.env\n    environment: {B: b}", "a.env", "A=$B$PW\n")
	if err != nil {
		t.Fatal(err)
	}
	if got := *m.Services["web"].Environment["A"]; got != "bhunter2" || len(m.Warnings) > 0 {
		t.Errorf("A=%s, with the warnings %q", got, m.Warnings)
	}
}

func TestManyUnsetVariablesAreCounted(t *testing.T) {
	m, err := load(t, web+"    environment:\n"+repeated(100, "      A%d: $UNSET%02[2]d $UNSET%02[2]d\n"))
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(m.Warnings, "\n")
	for _, want := range []string{"compose.yaml:24: the variable UNSET19 is not set", "80 more variables are not set"} {
		if len(m.Warnings) != 21 || !strings.Contains(all, want) {
			t.Errorf("want 21 warnings, one with %q; got %d", want, len(m.Warnings))
		}
	}
}

func TestTooManyServicesAreRefused(t *testing.T) {
	services := func(n int, prefix string) string { return repeated(n, "  "+prefix+"%d: {image: x%d}\n") }
	for name, text := range map[string]string{
		"before anything is validated": "wrong: key\nservices:\n" + services(2001, "a"),
		"with those of an include":     "include: [b.yaml]\nservices:\n" + services(2000, "a"),
		"from an anchor":               "x-all: &all\n" + services(2001, "a") + "services: {<<: *all}",
	} {
		_, err := load(t, text, "b.yaml", web)
		if got := fmt.Sprint(err); !strings.Contains(got, "2001 services, and may have 2000") {
			t.Errorf("%s: got %.200s", name, got)
		}
	}
}

//test:norace it computes in one goroutine
package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

func TestPages(t *testing.T) {
	root := &cobra.Command{Use: "tool", Version: "7"}
	root.AddCommand(&cobra.Command{Use: "look", Short: "Look at things", Example: "  tool look", Run: func(*cobra.Command, []string) {}}, Command())
	dir := t.TempDir()
	root.SetArgs([]string{"pages", dir})
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"man/man1/tool.1":                     "tool-look(1)",
		"man/man1/tool-look.1":                "Look at things",
		"bash-completion/completions/tool":    "complete -o default",
		"man/man1/nsrun.1":                    "without a daemon",
		"man/man7/clusterd-units.7":           ".SH NAME\nclusterd-units \\- Units",
		"zsh/vendor-completions/_tool":        "#compdef tool",
		"zsh/site-functions/_tool":            "#compdef tool",
		"fish/vendor_completions.d/tool.fish": "complete -c tool",
	} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: want %q, got %v\n%s", name, want, err, text)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "man/man1/tool-pages.1")); err == nil {
		t.Error("a hidden command has a page")
	}
	root.SetArgs([]string{"pages", "/dev/null/no"})
	if err := root.Execute(); err == nil {
		t.Error("written below a file")
	}
}

func TestTopics(t *testing.T) {
	topics := topicsOf(allParts())
	files, err := fs.Glob(pages, "pages/*/*.md")
	if err != nil || len(files) != len(topics) {
		t.Errorf("%d pages and %d topics, %v", len(files), len(topics), err)
	}
	for _, name := range topics {
		var out strings.Builder
		found, err := Show(&out, name)
		if !found || err != nil || !strings.HasPrefix(out.String(), "# ") || strings.Contains(out.String(), "](") {
			t.Errorf("%s: found %v, %v:\n%s", name, found, err, &out)
		}
		for line := range strings.Lines(out.String()) {
			if !strings.HasPrefix(line, "    ") && utf8.RuneCountInString(line) > width+1 && len(strings.Fields(line)) > 1 {
				t.Errorf("%s: a line is wider than a terminal: %s", name, line)
			}
		}
		if strings.Contains(out.String(), "<!--") || strings.Contains(string(manualPage(name)), "<!--") {
			t.Errorf("%s shows a comment; write each on a line of its own", name)
		}
		if text := string(manualPage(name)); !strings.Contains(text, ".TH clusterd-"+name+" 7") {
			t.Errorf("the page for man has no title:\n%s", text)
		}
	}
	if found, err := Show(&strings.Builder{}, "../manual.go"); found || err != nil {
		t.Errorf("found a page that is not there: %v, %v", found, err)
	}
	got := plain("See [units](../reference/units.md#a), [keys](../../x/y.md).\n\n| A | is |\n|---|---|\n| `b` | c |\n\n```ini\n[X]\n```\n**Bold**\n")
	if want := "See units (clusterctl help units), keys.\n\n  A    is\n  `b`  c\n\n    [X]\nBold\n"; got != want {
		t.Errorf("got\n%q\nwant\n%q", got, want)
	}
}

func TestPlainKeepsStepsAndColumns(t *testing.T) {
	for text, want := range map[string]string{
		"1. Stop it.\n2. Start it.\n":                             "1. Stop it.\n2. Start it.\n",
		"| | docker | here |\n|---|---|---|\n| a | **b** | c |\n": "     docker  here\n  a  b       c\n",
	} {
		if got := plain(text); got != want {
			t.Errorf("got\n%q\nwant\n%q", got, want)
		}
	}
}

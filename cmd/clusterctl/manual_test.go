package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/manual"
)

var (
	inText    = regexp.MustCompile("`(clusterctl [^`]+)`")
	inCode    = regexp.MustCompile(`^(?:    (?:\w*[$#] )?|\$ )(?:bin/)?(clusterctl [a-z-].*)`)
	afterward = regexp.MustCompile(`\s+#.*|\s{3,}.*| && .*| [<>|].*`)
)

// TestManualsCommands reads the commands in the manual: each is there, and has the flags
// that it is shown with.
func TestManualsCommands(t *testing.T) {
	files, err := filepath.Glob("../manual/pages/*/*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	seen := 0
	for _, file := range append(files, "../../README.md") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			commands := inText.FindAllStringSubmatch(line, -1)
			if code := inCode.FindStringSubmatch(strings.TrimRight(line, "\n")); code != nil {
				commands = append(commands, []string{"", afterward.ReplaceAllString(code[1], "")})
			}
			for _, c := range commands {
				seen++
				if err := understood(strings.Fields(c[1])[1:]); err != nil {
					t.Errorf("%s: %s: %v", filepath.Base(file), c[1], err)
				}
			}
		}
	}
	if seen < 100 {
		t.Errorf("only %d commands were found", seen)
	}
}

// understood makes clusterctl parse a command line, and do nothing.
func understood(args []string) error {
	root := newRoot(&cli.Program{Args: args, Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }})
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Find(args)
	if root.TraverseChildren {
		cmd, rest, err = root.Traverse(args)
	}
	if err != nil {
		return err
	}
	if cmd == root && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
		return cli.UnknownCommand(cmd, rest)
	}
	if err := cmd.ParseFlags(rest); err != nil && err != pflag.ErrHelp {
		return err
	}
	return nil
}

// TestFirstScreen checks that the help on a terminal fits one, and names only commands that exist.
func TestFirstScreen(t *testing.T) {
	lines := strings.Split(strings.TrimSuffix(firstScreen, "\n"), "\n")
	if len(lines) > 22 {
		t.Errorf("it has %d lines", len(lines))
	}
	for _, line := range lines {
		if len(line) > 80 {
			t.Errorf("wider than a terminal: %s", line)
		}
		shown, _, isRow := strings.Cut(strings.TrimSpace(line), "   ")
		if !isRow {
			continue
		}
		if err := understood(strings.Fields(strings.TrimPrefix(shown, "clusterctl "))); err != nil {
			t.Errorf("%s: %v", shown, err)
		}
	}
}

// TestOnlyComposeIsAPageAndACommand guards the help of commands, since a page comes before it.
func TestOnlyComposeIsAPageAndACommand(t *testing.T) {
	for _, c := range commands() {
		if manual.Path(c.name) != "" && c.name != "compose" {
			t.Errorf("a page hides the help of the command %s; rename the page", c.name)
		}
	}
}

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
)

var (
	inText    = regexp.MustCompile("`(clusterctl [^`]+)`")
	inCode    = regexp.MustCompile(`^(?:    (?:\w*[$#] )?|\$ )(?:bin/)?(clusterctl [a-z-].*)`)
	afterward = regexp.MustCompile(`\s+#.*|\s{3,}.*| && .*| [<>|].*`)
)

// TestManualsCommands reads the commands in the manual: each is there, and has the flags
// that it is shown with.
func TestManualsCommands(t *testing.T) {
	files, err := filepath.Glob("../manual/pages/*.md")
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

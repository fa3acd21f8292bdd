package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// eachCommand calls visit for each command of the table that does something itself.
func eachCommand(visit func(path string, cmd *cobra.Command)) {
	root := newRoot(&cli.Program{Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }})
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		if !cli.IsGroup(cmd) {
			visit(pathOf(cmd), cmd)
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	for _, row := range commands() {
		for _, cmd := range root.Commands() {
			if cmd.Name() == row.name {
				walk(cmd)
			}
		}
	}
}

// withDryRun are the commands that the manual promises a dry run for.
var withDryRun = []string{
	"apply", "compose up", "compose down", "compose scale", "submit", "load", "start", "unload", "destroy", "scale",
	"rollback", "restore", "move", "rebalance", "machine drain", "machine remove", "machine reboot",
	"secret set", "volume rm", "volume move", "volume restore", "volume import", "ingress disable",
}

// TestContract checks the flags that the page "scripts" promises, for every command of the table.
func TestContract(t *testing.T) {
	manual, err := os.ReadFile("../manual/pages/reference/scripts.md")
	if err != nil {
		t.Fatal(err)
	}
	missing := slices.Clone(withDryRun)
	eachCommand(func(path string, cmd *cobra.Command) {
		flags := cmd.Flags()
		if !isSwitch(flags.Lookup("yes")) || flags.Lookup("yes").Shorthand != "y" {
			t.Errorf("%s does not accept --yes and -y", path)
		}
		if isSwitch(flags.Lookup("dry-run")) {
			missing = slices.DeleteFunc(missing, func(other string) bool { return other == path })
		}
		format := flags.ShorthandLookup("o")
		hasJSON := format != nil && format.Name == "output" && strings.Contains(format.Usage, "json")
		switch why := whyNoJSON(path); {
		case why == "" && !hasJSON:
			t.Errorf("%s has no -o json; add it, or give the reason in whyNoJSON", path)
		case why != "" && hasJSON:
			t.Errorf("%s has -o json; remove it from whyNoJSON", path)
		case why != "" && !cmd.Hidden && !bytes.Contains(manual, []byte("`"+path+"`")):
			t.Errorf("scripts.md does not name %s, which has no -o json", path)
		}
	})
	if len(missing) > 0 {
		t.Errorf("these commands lack --dry-run: %q", missing)
	}
}

func isSwitch(flag *pflag.Flag) bool { return flag != nil && flag.Value.Type() == "bool" }

// executeAndCheckReport is [execute] for the scripts in testdata. It has every command fill in its
// report, also without --output json, and fails one that prints a result but leaves its report empty.
// So each script also tests the JSON of its commands.
func executeAndCheckReport(args []string) error {
	p := &cli.Program{Args: args, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv}
	cmd, _, _ := newRoot(&cli.Program{Args: args, Getenv: os.Getenv}).Find(args) // execute reports its error
	isHelp := slices.Contains(args, "--help") || slices.Contains(args, "-h")
	hasReport := cmd != nil && cli.HasReport(cmd)
	if !hasReport || isHelp || output.IsTerminal(os.Stdout) {
		return execute(p)
	}
	printed := &noticingWriter{Writer: os.Stdout}
	p.Stdout = printed
	p.Report = &cli.Report{}
	err := execute(p)
	hasResult := err == nil || cli.ExitCode(err) == api.ExitChanges
	if hasResult && printed.isUsed && p.Report.IsEmpty() {
		fmt.Fprintf(os.Stderr, "%s has printed a result, but its JSON has none; call Report.Changed or Report.Set\n", pathOf(cmd))
		return cli.ExitStatus(99)
	}
	return err
}

type noticingWriter struct {
	io.Writer
	isUsed bool
}

func (w *noticingWriter) Write(p []byte) (int, error) {
	w.isUsed = w.isUsed || len(p) > 0
	return w.Writer.Write(p)
}

// checkJSON is: json FILTER... checks that the last standard output is one JSON document, for which
// each filter of jq is true.
func checkJSON(ts *testscript.TestScript, _ bool, filters []string) {
	document := ts.ReadFile("stdout")
	if !json.Valid([]byte(document)) {
		ts.Fatalf("standard output is not one JSON document")
	}
	for _, filter := range filters {
		jq := exec.Command("jq", "--exit-status", filter)
		jq.Stdin = strings.NewReader(document)
		if said, err := jq.CombinedOutput(); err != nil {
			ts.Fatalf("jq %q: %v: %s", filter, err, said)
		}
	}
}

// makeControl is: control gives machine m1 the addresses of a control machine, which a token names.
func makeControl(ts *testscript.TestScript, _ bool, _ []string) {
	m := &registry.Machine{Version: 1, Hostname: "m1", Address: "10.0.0.1", Api: "10.0.0.1:7421", Gate: "10.0.0.1:7422"}
	clusterOf(ts).putMachine(m1, m)
}

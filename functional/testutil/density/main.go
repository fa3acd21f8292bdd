package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

func main() { os.Exit(run(".", os.Args[1:], os.Stdout, os.Stderr)) }

func run(dir string, args []string, stdout, stderr io.Writer) int {
	if len(args) != 1 {
		fmt.Fprintln(stderr, "usage: density COMMIT")
		return 2
	}
	count, err := report(dir, args[0], stdout)
	if err != nil {
		fmt.Fprintln(stderr, "density:", err)
		return 2
	}
	return min(count, 1)
}

// report prints the findings on the lines below dir that differ from base, and counts them.
func report(dir, base string, w io.Writer) (count int, err error) {
	changed, err := changedLines(dir, base)
	if err != nil {
		return 0, err
	}
	for _, path := range slices.Sorted(maps.Keys(changed)) {
		findings, err := newFindings(dir, base, path, changed[path])
		if err != nil {
			return 0, err
		}
		for _, f := range findings {
			fmt.Fprintf(w, "%s:%d: %s\n", path, f.first, f.rule)
		}
		count += len(findings)
	}
	return count, nil
}

// newFindings returns the findings that a change has brought into a file.
func newFindings(dir, base, path string, c change) ([]finding, error) {
	source, err := os.ReadFile(filepath.Join(dir, path))
	if err != nil {
		return nil, err
	}
	now, err := readVersion(path, string(source))
	if err != nil {
		return nil, err
	}
	now.findings = slices.DeleteFunc(now.findings, func(f finding) bool {
		return !slices.ContainsFunc(c.hunks, func(h hunk) bool { return h.added.overlaps(f.span) })
	})
	if len(now.findings) == 0 || c.oldPath == "" {
		return now.findings, nil
	}
	oldSource, err := workTree{dir: dir}.git("cat-file", "blob", base+":./"+c.oldPath)
	if err != nil {
		return nil, err
	}
	old, err := readVersion(c.oldPath, oldSource)
	return withoutRenamed(now, old, c.hunks), err
}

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
		source, err := os.ReadFile(filepath.Join(dir, path))
		if err != nil {
			return 0, err
		}
		findings, err := check(path, source)
		if err != nil {
			return 0, err
		}
		for _, f := range findings {
			if slices.ContainsFunc(changed[path], f.overlaps) {
				fmt.Fprintf(w, "%s:%d: %s\n", path, f.first, f.rule)
				count++
			}
		}
	}
	return count, nil
}

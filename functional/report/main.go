// Report sums up files of go test -json: what passed, what failed, and what was skipped and why.
// It exits with 1 after a failure, a file without tests, or a skip that is not expected.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

func main() {
	expected := new(regexp.Regexp)
	flag.TextVar(expected, "expected", regexp.MustCompile(""), "the reasons for which tests may skip")
	flag.Parse()
	code := 0
	for _, path := range flag.Args() {
		g, err := readFile(path)
		if err != nil {
			fmt.Fprintf(os.Stderr, "report: read %s: %v\n", path, err)
			os.Exit(2)
		}
		text, passed := g.summary(expected)
		fmt.Printf("%s: %s", strings.TrimSuffix(filepath.Base(path), ".json"), text)
		if !passed {
			code = 1
		}
	}
	os.Exit(code)
}

func readFile(path string) (*group, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return read(f)
}

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	check := flag.Bool("check", false, "change nothing, and fail on a difference")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: protogen [-check] DIRECTORY")
		os.Exit(2)
	}
	if err := run(context.Background(), flag.Arg(0), *check); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, root string, check bool) error {
	sources, outputs, err := find(root)
	if err != nil {
		return fmt.Errorf("search %s: %w", root, err)
	}
	files, err := generate(ctx, root, sources)
	if err != nil {
		return err
	}
	var problems []error
	for _, file := range files {
		path := filepath.Join(root, file.GetName())
		present, err := os.ReadFile(path)
		switch {
		case err == nil && string(present) == file.GetContent():
		case check:
			problems = append(problems, fmt.Errorf("%s is missing or differs from its .proto file; run: go generate ./registry", file.GetName()))
		default:
			problems = append(problems, os.WriteFile(path, []byte(file.GetContent()), 0o644))
		}
	}
	for _, output := range outputs {
		if !slices.Contains(sources, strings.TrimSuffix(output, ".pb.go")+".proto") {
			problems = append(problems, fmt.Errorf("%s has no .proto file; delete it", output))
		}
	}
	return errors.Join(problems...)
}

// find leaves out hidden directories, and bin, which has earlier releases and whole systems.
func find(root string) (sources, outputs []string, err error) {
	err = fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		isForeign := path == "bin" || strings.HasPrefix(entry.Name(), ".")
		switch {
		case entry.IsDir() && isForeign:
			return fs.SkipDir
		case strings.HasSuffix(path, ".proto"):
			sources = append(sources, path)
		case strings.HasSuffix(path, ".pb.go"):
			outputs = append(outputs, path)
		}
		return nil
	})
	return sources, outputs, err
}

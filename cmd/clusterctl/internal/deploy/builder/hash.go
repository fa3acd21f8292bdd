package builder

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Hash identifies the build's arguments, Containerfile and context. It is the same for every
// checkout: it leaves out times, owners, .git, and the permissions to write.
func (b *Build) Hash(architecture string) (string, error) {
	sum := sha256.New()
	containerfile, err := hashOf(b.file)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(sum, "%q %q %v %s\n", architecture, b.flags, b.pull, containerfile)
	// Tools differ in which of these they read, so a file counts unless all of them exclude it.
	var lists []ignoreList
	for _, name := range []string{".containerignore", ".dockerignore"} {
		for _, path := range []string{filepath.Join(b.context, name), b.file + name} {
			text, err := os.ReadFile(path)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			} else if err != nil {
				return "", err
			}
			list, err := parseIgnoreList(string(text))
			if err != nil {
				return "", fmt.Errorf("%s:%w", path, err)
			}
			lists = append(lists, list)
		}
	}
	err = fs.WalkDir(os.DirFS(b.context), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		ignored := len(lists) > 0 && !slices.ContainsFunc(lists, func(l ignoreList) bool { return !l.excludes(path) })
		switch isGit := e.Name() == ".git"; {
		case e.IsDir() && (isGit || ignored && !slices.ContainsFunc(lists, func(l ignoreList) bool { return l.mayIncludeBelow(path) })):
			return fs.SkipDir
		case isGit, ignored:
			return nil
		}
		content, err := describe(filepath.Join(b.context, path), e)
		fmt.Fprintf(sum, "%q %q\n", path, content)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("read the context %s: %w; make it readable, or list it in .containerignore", b.context, err)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}

// describe returns a directory entry's type and content.
func describe(path string, e fs.DirEntry) (string, error) {
	info, err := e.Info()
	switch {
	case err != nil:
		return "", err
	case info.Mode().IsRegular():
		content, err := hashOf(path)
		return fmt.Sprint(info.Mode()&0o100, content) + denied(info.Mode()), err
	case e.IsDir():
		return e.Type().String() + denied(info.Mode()), nil
	case e.Type() == fs.ModeSymlink:
		to, err := os.Readlink(path)
		return "link " + to, err
	}
	return e.Type().String(), nil
}

// denied names the owner's rights to read and execute that the group or others lack. It is empty for the
// usual modes, as in the hashes that stored images carry.
func denied(mode fs.FileMode) string {
	owner := mode & 0o500
	if lacking := (owner>>3 | owner>>6) &^ mode; lacking != 0 {
		return fmt.Sprintf(" without %o", lacking)
	}
	return ""
}

func hashOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}

package apporigin

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// Checkout is a directory on this computer.
type Checkout struct {
	Origin api.SetOrigin // zero if the directory is not known
	top    string        // of the working tree
}

// Find returns the checkout of a directory. The facts that can't be read stay empty.
func Find(ctx context.Context, dir string) Checkout {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return Checkout{}
	}
	outside := Checkout{Origin: api.SetOrigin{Directory: lastTwo(filepath.ToSlash(dir))}}
	top, gitDir := findRepository(dir)
	within, err := filepath.Rel(top, dir)
	if top == "" || err != nil {
		return outside
	}
	c := Checkout{Origin: outside.Origin, top: top}
	c.Origin.Path = filepath.ToSlash(within)
	config, _ := os.ReadFile(filepath.Join(gitDir, "config")) // a repository works without one
	c.Origin.Remote = normalRemote(remoteIn(string(config)), top)
	c.Origin.Commit, _ = c.git(ctx, "rev-parse", "--verify", "--quiet", "HEAD")
	// In a shallow clone, git takes the oldest commit that it has for the first one.
	if _, err := os.Stat(filepath.Join(gitDir, "shallow")); err != nil && c.Origin.Commit != "" {
		c.Origin.Root, _ = c.git(ctx, "rev-list", "--first-parent", "--max-parents=0", "HEAD", "--")
	}
	if c.Origin.Size() > api.SetOriginSizeMax {
		return outside
	}
	return c
}

// findRepository returns the top of the working tree that has dir, and the directory with the
// repository's configuration. Both are empty if there is none.
func findRepository(dir string) (top, gitDir string) {
	for top = dir; ; top = filepath.Dir(top) {
		gitDir = filepath.Join(top, ".git")
		if linked, isFile := readPath(gitDir, "gitdir:"); isFile { // of a submodule, or a further working tree
			gitDir = linked
		}
		if _, err := os.Stat(filepath.Join(gitDir, "HEAD")); err == nil {
			break
		}
		if top == filepath.Dir(top) {
			return "", ""
		}
	}
	if common, isShared := readPath(filepath.Join(gitDir, "commondir"), ""); isShared {
		return top, common
	}
	return top, gitDir
}

// readPath reads a file that has a path after a prefix. A relative path begins at the file's directory.
func readPath(file, prefix string) (string, bool) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", false
	}
	path := strings.TrimSpace(strings.TrimPrefix(string(text), prefix))
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(file), path)
	}
	return path, true
}

// gitTimeout bounds the search for the first commit, which takes seconds in a history of a million.
const gitTimeout = 5 * time.Second

// git runs a command that only reads, and returns its output. It fails if git is missing, or
// refuses the repository because another user owns it.
func (c Checkout) git(ctx context.Context, args ...string) (_ string, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = c.top
	// In a hook of git, variables such as GIT_DIR name another repository.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "GIT_") && !strings.HasPrefix(variable, "GIT_CONFIG")
	})
	// A partial clone would ask its remote for a commit that it lacks.
	cmd.Env = append(cmd.Env, "GIT_NO_LAZY_FETCH=1", "GIT_ALLOW_PROTOCOL=none")
	out, err := cmd.Output()
	if err != nil {
		return "", false
	}
	return strings.TrimSpace(string(out)), true
}

// hasCommit reports whether the repository has a commit, on whichever branch. The hash comes from the cluster.
func (c Checkout) hasCommit(ctx context.Context, hash string) bool {
	if hash == "" || strings.Trim(hash, "0123456789abcdef") != "" {
		return false
	}
	if hash == c.Origin.Commit {
		return true
	}
	_, has := c.git(ctx, "cat-file", "-e", hash+"^{commit}")
	return has
}

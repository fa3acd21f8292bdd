package subprocess

import (
	"os"
	"os/exec"
	"path/filepath"
)

// Find returns the path of one of our programs, which is beside this one or in PATH.
func Find(name string) (string, error) {
	if own, err := os.Executable(); err == nil {
		if path, err := findBeside(own, name); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(name)
}

func findBeside(own, name string) (string, error) {
	// On macOS, os.Executable returns the link by which the program was started.
	if target, err := filepath.EvalSymlinks(own); err == nil {
		own = target
	}
	return exec.LookPath(filepath.Join(filepath.Dir(own), name))
}

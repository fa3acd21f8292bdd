package webcmd

import (
	"errors"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/registry/calls/accesscalls"
)

// loginPages is the pattern of the files that lead a browser to a link.
const loginPages = "clusterctl-login-*.html"

// openInBrowser gives a browser a file that only this user can read, and that leads to the link.
// The link itself would be visible to all users, in the arguments of the browser.
func openInBrowser(program, link string, getenv func(string) string) error {
	dir := pageDirectory(getenv)
	removeOldPages(dir)
	page, err := os.CreateTemp(dir, loginPages)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(page, `<!doctype html><meta http-equiv="refresh" content="0;url=%s"><a href="%[1]s">Open the cluster's page</a>`, html.EscapeString(link))
	browser := exec.Command(program, page.Name())
	if err = errors.Join(err, page.Close()); err == nil {
		err = browser.Start()
	}
	if err != nil {
		return errors.Join(err, os.Remove(page.Name()))
	}
	go browser.Wait() // it may outlive this program
	return nil
}

// pageDirectory returns a directory that the browser can read. A browser from a snap, as on Ubuntu,
// has its own /tmp and reads no hidden directory of the user.
func pageDirectory(getenv func(string) string) string {
	for _, browser := range []string{"firefox", "chromium"} {
		dir := filepath.Join(getenv("HOME"), "snap", browser, "common")
		if _, err := os.Stat(dir); err == nil && filepath.IsAbs(dir) {
			return dir
		}
	}
	if dir := getenv("XDG_RUNTIME_DIR"); filepath.IsAbs(dir) {
		return dir
	}
	return os.TempDir()
}

// removeOldPages cleans up after earlier runs, which may end before the browser has read the file.
func removeOldPages(dir string) {
	pages, _ := filepath.Glob(filepath.Join(dir, loginPages)) // what is missed has a used or expired link
	for _, page := range pages {
		if info, err := os.Lstat(page); err == nil && time.Since(info.ModTime()) > accesscalls.LoginLinkMinutes*time.Minute {
			_ = os.Remove(page) // it may be another user's
		}
	}
}

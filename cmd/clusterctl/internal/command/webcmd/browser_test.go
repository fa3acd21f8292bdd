package webcmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const link = "https://cluster.example.org/#SECRET"

func TestBrowsersArgumentsLackTheLink(t *testing.T) {
	for _, want := range []string{"run", "snap/firefox/common"} {
		home := t.TempDir()
		env := map[string]string{"HOME": home, "XDG_RUNTIME_DIR": home + "/run"}
		browser, dir := home+"/browser", filepath.Join(home, want)
		err := errors.Join(os.MkdirAll(dir, 0o700), syscall.Mkfifo(browser+".args", 0o600),
			os.WriteFile(browser, []byte("#!/bin/sh\nprintf %s \"$*\" >\"$0.args\"\n"), 0o700),
			openInBrowser(browser, link, func(name string) string { return env[name] }))
		if err != nil {
			t.Fatal(err)
		}
		args, err := os.ReadFile(browser + ".args")
		file := string(args)
		if err != nil || strings.Contains(file, "SECRET") || filepath.Dir(file) != dir {
			t.Fatalf("the browser got %q, %v", args, err)
		}
		if page, err := os.ReadFile(file); !strings.Contains(string(page), `url=`+link+`"`) {
			t.Errorf("the page is %q, %v", page, err)
		}
		if info, err := os.Stat(file); err != nil || info.Mode() != 0o600 {
			t.Errorf("others can read the page: %v, %v", info, err)
		}
	}
}

func TestLoginPagesAreRemoved(t *testing.T) {
	dir := t.TempDir()
	for name, age := range map[string]time.Duration{"clusterctl-login-old.html": time.Hour, "clusterctl-login-new.html": 0, "other.html": time.Hour} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chtimes(file, time.Time{}, time.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
	}
	if openInBrowser(dir+"/missing", link, func(string) string { return dir }) == nil {
		t.Error("a missing browser has started")
	}
	left, err := filepath.Glob(dir + "/*")
	if got := strings.ReplaceAll(strings.Join(left, " "), dir+"/", ""); got != "clusterctl-login-new.html other.html" {
		t.Errorf("left: %s, %v", got, err)
	}
}

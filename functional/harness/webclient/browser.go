package webclient

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/chromedp/chromedp"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// Tab is a tab of a browser that can reach only this host's loopback address.
type Tab struct {
	*cluster.Cluster
	Ctx    context.Context
	Origin string
}

// Browser starts Debian's Chromium with an empty profile. The test fails if a page throws an
// exception, or breaks its content security policy.
func Browser(c *cluster.Cluster, options ...chromedp.ExecAllocatorOption) *Tab {
	c.Helper()
	chromium := needs.Program(c, "/usr/lib/chromium/chromium-headless-shell", "chromium-headless-shell")
	options = append([]chromedp.ExecAllocatorOption{chromedp.ExecPath(chromium), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.UserDataDir(c.TempDir()), chromedp.WindowSize(1280, 800), chromedp.WSURLReadTimeout(4 * cluster.Soon), chromedp.Flag("disable-background-networking", true),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")}, options...)
	ctx, end := chromedp.NewExecAllocator(context.WithoutCancel(c.Context()), options...)
	c.Cleanup(end)
	return (&Tab{Cluster: c, Ctx: ctx}).NewTab()
}

// NewTab opens another tab of the same browser, until the test ends.
func (t *Tab) NewTab() *Tab {
	ctx, end := chromedp.NewContext(t.Ctx)
	var listening sync.WaitGroup
	t.Cleanup(listening.Wait)
	t.Cleanup(func() {
		_ = chromedp.Cancel(ctx) // it lets the browser write its profile, before that is removed
		end()
	})
	messages := chromedp.Console(ctx)
	listening.Go(func() {
		for m, err := range messages {
			if err == nil && (m.IsException() || strings.Contains(m.Text, "Content Security Policy")) {
				t.Errorf("the browser's console: %v", m)
			}
		}
	})
	return &Tab{t.Cluster, ctx, t.Origin}
}

// Do runs steps in the tab, which must succeed.
func (t *Tab) Do(steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Ctx, 2*cluster.Soon)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		t.Fatal(err)
	}
}

// Evaluate returns the value of a JavaScript expression, which may be a promise.
func Evaluate[T any](t *Tab, expression string) T {
	t.Helper()
	value, err := chromedp.Run(t.Ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		t.Fatalf("%s: %v", expression, err)
	}
	return value
}

// LogIn follows a one-time link.
func (t *Tab) LogIn(link string) *Tab {
	t.Helper()
	t.Origin, _, _ = strings.Cut(link, "/#")
	t.Do(chromedp.Navigate(link))
	t.Sees("#session", "Log out")
	return t
}

// Open goes to a path of the web page.
func (t *Tab) Open(path string) {
	t.Helper()
	t.Do(chromedp.Navigate(t.Origin + path))
}

// Text is the visible text of the elements that match, with single spaces.
func (t *Tab) Text(selector string) string {
	t.Helper()
	return strings.Join(strings.Fields(Evaluate[string](t, fmt.Sprintf("[...document.querySelectorAll(%q)].filter(e => e.checkVisibility()).map(e => e.innerText).join(' ')", selector))), " ")
}

// Sees waits until the elements that match show all the texts.
func (t *Tab) Sees(selector string, texts ...string) {
	t.Helper()
	t.Eventually(fmt.Sprintf("%s shows %q", selector, texts), cluster.Failover, func() (string, bool) {
		seen := t.Text(selector)
		for _, text := range texts {
			if !strings.Contains(seen, text) {
				return t.Text("body"), false
			}
		}
		return "", true
	})
}

// ServePage runs clusterctl web until stop is called or the test ends, and returns its link.
func ServePage(c *cluster.Cluster, flags ...string) (link string, stop func()) {
	c.Helper()
	cmd := exec.Command(filepath.Join(cluster.Bin, "clusterctl"), append([]string{"web", "--no-open"}, flags...)...)
	var said strings.Builder
	cmd.Env, cmd.Stderr = append(append(os.Environ(), c.Env...), "CLUSTERD_LAB="+c.Lab.Name()), &said
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		c.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(os.Interrupt) // it may have ended
		_ = cmd.Wait()
	})
	c.Cleanup(stop)
	if link, err = bufio.NewReader(out).ReadString('\n'); err != nil {
		stop()
		c.Fatalf("clusterctl web printed no link: %s", &said)
	}
	return strings.TrimSpace(link), stop
}

// Forward returns an address of this host that leads to one in the lab.
func Forward(c *cluster.Cluster, to string) string {
	c.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { listener.Close() })
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			go func() {
				defer near.Close()
				if far, err := c.Lab.Dial(c.Context(), to); err == nil {
					go func() { _, _ = io.Copy(far, near); far.Close() }()
					_, _ = io.Copy(near, far)
				}
			}()
		}
	}()
	return listener.Addr().String()
}

// As returns the flags with which clusterctl on this host is a new person with a role.
func As(c *cluster.Cluster, name string, role ...string) []string {
	c.Helper()
	c.Must("m1", "sh", "-c", "cd /var/tmp && clusterd operator "+name+" --role "+strings.Join(role, " "))
	file := func(suffix string) string {
		return c.File(name+suffix, c.Must("m1", "cat", "/var/tmp/"+name+suffix)+"\n")
	}
	key := file(".key")
	if err := os.Chmod(key, 0o600); err != nil {
		c.Fatal(err)
	}
	return []string{"--endpoint", "https://" + Forward(c, "10.77.0.11:7421"), "--cert", file(".crt"), "--key", key,
		"--ca", file("-ca.crt")}
}

package functional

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

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// tab is a tab of a browser that can reach only this host's loopback address.
type tab struct {
	*cluster
	ctx    context.Context
	origin string
}

// browser starts Debian's Chromium with an empty profile. The test fails if a page throws an
// exception, or breaks its content security policy.
func (c *cluster) browser(options ...chromedp.ExecAllocatorOption) *tab {
	c.Helper()
	chromium := needs.Program(c, "/usr/lib/chromium/chromium-headless-shell", "chromium-headless-shell")
	options = append([]chromedp.ExecAllocatorOption{chromedp.ExecPath(chromium), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.UserDataDir(c.TempDir()), chromedp.WindowSize(1280, 800), chromedp.WSURLReadTimeout(4 * soon), chromedp.Flag("disable-background-networking", true),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")}, options...)
	ctx, end := chromedp.NewExecAllocator(context.WithoutCancel(c.Context()), options...)
	c.Cleanup(end)
	return (&tab{cluster: c, ctx: ctx}).newTab()
}

func (t *tab) newTab() *tab {
	ctx, end := chromedp.NewContext(t.ctx)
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
	return &tab{t.cluster, ctx, t.origin}
}

func (t *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.ctx, 2*soon)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		t.Fatal(err)
	}
}

// evaluate returns the value of a JavaScript expression, which may be a promise.
func evaluate[T any](t *tab, expression string) T {
	t.Helper()
	value, err := chromedp.Run(t.ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		t.Fatalf("%s: %v", expression, err)
	}
	return value
}

// logIn follows a one-time link.
func (t *tab) logIn(link string) *tab {
	t.Helper()
	t.origin, _, _ = strings.Cut(link, "/#")
	t.do(chromedp.Navigate(link))
	t.sees("#session", "Log out")
	return t
}

func (t *tab) open(path string) {
	t.Helper()
	t.do(chromedp.Navigate(t.origin + path))
}

// text is the visible text of the elements that match, with single spaces.
func (t *tab) text(selector string) string {
	t.Helper()
	return strings.Join(strings.Fields(evaluate[string](t, fmt.Sprintf("[...document.querySelectorAll(%q)].filter(e => e.checkVisibility()).map(e => e.innerText).join(' ')", selector))), " ")
}

// sees waits until the elements that match show all the texts.
func (t *tab) sees(selector string, texts ...string) {
	t.Helper()
	t.eventually(fmt.Sprintf("%s shows %q", selector, texts), failover, func() (string, bool) {
		seen := t.text(selector)
		for _, text := range texts {
			if !strings.Contains(seen, text) {
				return t.text("body"), false
			}
		}
		return "", true
	})
}

// click waits for a link or a button with a text, and clicks it.
func (t *tab) click(text string) {
	t.Helper()
	t.eventually("there is a link or button "+text, soon, func() (string, bool) {
		return t.text("body"), evaluate[bool](t, fmt.Sprintf("(e => (e?.click(), !!e))([...document.querySelectorAll('a, button')].find(e => e.innerText.trim() === %q))", text))
	})
}

// servePage runs clusterctl web until stop is called or the test ends, and returns its link.
func (c *cluster) servePage(flags ...string) (link string, stop func()) {
	c.Helper()
	cmd := exec.Command(filepath.Join(bin, "clusterctl"), append([]string{"web", "--no-open"}, flags...)...)
	var said strings.Builder
	cmd.Env, cmd.Stderr = append(append(os.Environ(), c.env...), "CLUSTERD_LAB="+c.lab.Name()), &said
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

// forward returns an address of this host that leads to one in the lab.
func (c *cluster) forward(to string) string {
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
				if far, err := c.lab.Dial(c.Context(), to); err == nil {
					go func() { _, _ = io.Copy(far, near); far.Close() }()
					_, _ = io.Copy(near, far)
				}
			}()
		}
	}()
	return listener.Addr().String()
}

// as returns the flags with which clusterctl on this host is a new person with a role.
func (c *cluster) as(name string, role ...string) []string {
	c.Helper()
	c.must("m1", "sh", "-c", "cd /var/tmp && clusterd operator "+name+" --role "+strings.Join(role, " "))
	file := func(suffix string) string {
		return c.file(name+suffix, c.must("m1", "cat", "/var/tmp/"+name+suffix)+"\n")
	}
	key := file(".key")
	if err := os.Chmod(key, 0o600); err != nil {
		c.Fatal(err)
	}
	return []string{"--endpoint", "https://" + c.forward("10.77.0.11:7421"), "--cert", file(".crt"), "--key", key, "--ca", file("-ca.crt")}
}

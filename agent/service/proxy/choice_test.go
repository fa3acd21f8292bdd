package proxy

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

// bundled serves a page, the script /app.js, and the script /VERSION.js.
func (r *rig) bundled(name, version string) ingress.Instance {
	in := r.instance(name, func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Cache-Control", "public, max-age=60")
		switch req.URL.Path {
		case "/", "/app.js", "/" + version + ".js", "/spa/" + version + ".js":
			fmt.Fprint(w, version)
		case "/spa/v1.js", "/spa/v2.js":
			fmt.Fprint(w, "<html>")
		case "/crashes-" + version:
			panic(http.ErrAbortHandler)
		default:
			http.Error(w, version, http.StatusNotFound)
		}
	})
	in.Version = version
	return in
}

// updating routes shop.test as a control machine does on the way to a version.
func (r *rig) updating(to string, all ...ingress.Instance) {
	r.options = nil
	for n, in := range all {
		all[n].Outgoing = in.Version != to
		if in.Version != all[0].Version {
			r.options = options{"shop.test": {Service: "web"}}
		}
	}
	r.shop(all...)
}

type browser struct {
	http.Client
	agent  string
	header http.Header // of the last answer
}

func (r *rig) browser(n int, keepsCookies bool) *browser {
	b := &browser{Client: *r.h1, agent: fmt.Sprint("browser ", n)}
	if keepsCookies {
		b.Jar, _ = cookiejar.New(nil)
	}
	return b
}

func (b *browser) get(destination, path string, cookies ...string) string {
	req, _ := http.NewRequest("GET", "https://shop.test"+path, nil)
	req.Header = http.Header{
		"User-Agent": {b.agent}, "Sec-Fetch-Dest": {destination}, "Sec-Fetch-Site": {"same-origin"}, "Cookie": cookies,
	}
	res, err := b.Do(req)
	if err == nil {
		b.header = res.Header
	}
	return strings.TrimPrefix(describe(res, err), "200 ")
}

func TestVisitorChangesVersionOnceInEachDirection(t *testing.T) {
	r := newRig(t)
	a1 := r.bundled("a", "v1")
	b1 := r.bundled("b", "v1")
	c1 := r.bundled("c", "v1")
	a2 := r.bundled("a", "v2")
	b2 := r.bundled("b", "v2")
	c2 := r.bundled("c", "v2")
	standIn := r.bundled("a", "v2")
	standIn.Unit = standIn.Unit.StandIn()
	type tables = [][]ingress.Instance
	for name, story := range map[string]struct{ forward, back tables }{
		"one replica": {forward: tables{{a1}, {a1, standIn}, {standIn}, {a2}}},
		"three":       {forward: tables{{b1, c1}, {a2, b1, c1}, {a2, c1}, {a2, b2, c1}, {a2, b2}, {a2, b2, c2}}},
		"start-first": {forward: tables{{a1, b1, c1, standIn}, {a2, b1, c1, standIn}, {a2, b1, c1}, {a2, b2}}},
		"a rollback":  {tables{{a2, b1, c1}, {a2, b2, c1}}, tables{{a2, b2, c1}, {a1, b2, c1}, {a1, b1, c1}}},
	} {
		var visitors []*browser
		for n := range 20 {
			visitors = append(visitors, r.browser(n, n%2 == 0))
		}
		walk := func(to string, steps tables) {
			arrived := map[*browser]bool{}
			for step, instances := range steps {
				r.updating(to, instances...)
				for _, b := range slices.Concat(visitors, visitors[1:]) {
					version := b.get("document", "/")
					if arrived[b] && version != to {
						t.Fatalf("%s, step %d to %s: %s is back at %s", name, step, to, b.agent, version)
					}
					arrived[b] = version == to
					r.want(b.get("script", "/"+version+".js"), version)
					r.want(b.get("script", "/spa/"+version+".js"), version)
					if b.Jar != nil {
						r.want(b.get("script", "/app.js"), version)
					}
				}
			}
		}
		walk("v2", story.forward)
		walk("v1", story.back)
	}
}

func TestFirstNewReplicaGetsOnlyItsShare(t *testing.T) {
	r := newRig(t)
	r.updating("v2", r.bundled("a", "v2"), r.bundled("b", "v1"), r.bundled("c", "v1"))
	seen := map[string]int{}
	for n := range 300 {
		seen[r.browser(n, false).get("document", "/")]++
	}
	if seen["v2"] < 70 || seen["v2"] > 130 {
		t.Errorf("got %v", seen)
	}
}

func TestLastOutgoingReplicaGetsPagesOnlyUnderLoad(t *testing.T) {
	r := newRig(t)
	r.updating("v2", r.bundled("a", "v2"), r.bundled("b", "v1"))
	versions := func() string {
		seen := map[string]bool{}
		for n := range 20 {
			seen[r.browser(n, false).get("document", "/")] = true
		}
		return fmt.Sprint(seen)
	}
	r.want(versions(), "map[v2:true]")
	r.p.routing.Load().hosts["shop.test"][0].ready[0].busy.Add(busyFrom)
	r.want(versions(), "map[v1:true v2:true]")
}

func TestPageFromBeforeTheUpdateFindsItsScripts(t *testing.T) {
	r := newRig(t)
	old := r.bundled("a", "v1")
	b := r.browser(0, true)
	r.updating("v1", old)
	r.want(b.get("document", "/")+b.header.Get("Set-Cookie"), "v1")
	r.updating("v2", old, r.bundled("b", "v2"))
	r.want(b.get("script", "/app.js"), "v1")
	r.want(b.get("empty", "/v1.js"), "v1")
	r.want(b.get("document", "/", "__Host-version-web=forged"), "v2")
	r.want(b.header.Get("Cache-Control"), "public, max-age=60")
	r.want(b.get("script", "/v1.js"), "v1") // in another tab
	r.want(b.get("document", "/v1.js"), "404 v2")
	r.want(b.get("script", "/none.js"), "404 v2")
	r.want(b.get("script", "/crashes-v1"), "404 v2")
	r.want(call(r.h1, "POST", "https://shop.test/v1.js", ""), "404 v2")
	r.until("all flights have ended", func() bool {
		isBusy := func(i *instance) bool { return i.busy.Load() != 0 }
		return !slices.ContainsFunc(r.p.routing.Load().hosts["shop.test"][0].all, isBusy)
	})
}

func TestStickyVisitorStaysOnOneInstance(t *testing.T) {
	r := newRig(t)
	r.options = options{"shop.test": {Service: "web", Sticky: true}, "shop.test/api": {Service: "api", Sticky: true}}
	web := []ingress.Instance{r.named("a"), r.named("b"), r.named("c")}
	all := routes{"shop.test": web, "shop.test/api": {r.named("x"), r.named("y")}}
	r.route(all)
	places := func(b *browser) string { return b.get("document", "/")[:1] + b.get("empty", "/api")[:1] }
	homes := map[*browser]string{}
	used := map[byte]bool{}
	for n := range 9 {
		b := r.browser(n, true)
		homes[b] = places(b)
		used[homes[b][0]] = true
		r.want(b.header.Get("Cache-Control"), "private")
		r.want(places(b)+places(b), homes[b]+homes[b])
		r.want(b.header.Get("Cache-Control")+b.header.Get("Set-Cookie"), "")
	}
	r.want(fmt.Sprint(len(used)), "3")
	r.route(routes{"shop.test": {withdrawn(web[0]), web[1], web[2]}, "shop.test/api": all["shop.test/api"]})
	for b, home := range homes {
		homes[b] = places(b)
		if moved := homes[b] != home; moved != (home[0] == 'a') {
			t.Errorf("%s went from %s to %s", b.agent, home, homes[b])
		}
	}
	other := startRig(t) // another ingress machine, after the instance's return
	other.options = r.options
	other.route(all)
	for b, home := range homes {
		b.Transport = other.h1.Transport
		r.want(places(b), home)
	}
	stranger := r.browser(0, false)
	stranger.get("empty", "/api")
	forged, _, _ := strings.Cut(strings.Replace(stranger.header.Get("Set-Cookie"), "-api=", "-web=", 1), ";")
	if got := stranger.get("document", "/", forged); got != "b /" && got != "c /" {
		t.Errorf("another route's cookie leads to %q", got)
	}
}

func TestStickySessionMayBeginWithAnImageOrScript(t *testing.T) {
	r := newRig(t)
	r.options = options{"shop.test": {Service: "web", Sticky: true}}
	r.shop(r.named("a"), r.named("b"), r.named("c"))
	for n, destination := range []string{"image", "script", "style", "font"} {
		b := r.browser(n, true)
		home := b.get(destination, "/")
		r.want(b.header.Get("Cache-Control"), "private")
		r.want(b.get("empty", "/")+b.get("empty", "/"), home+home)
		sideBySide := r.browser(n, false) // none of its requests has a cookie yet
		r.want(sideBySide.get("image", "/")+sideBySide.get("script", "/"), home+home)
	}
}

func TestWebSocketGetsAndFollowsTheStickyCookie(t *testing.T) {
	r := newRig(t)
	r.options = options{"shop.test": {Service: "web", Sticky: true}}
	upgrading := func(name string) ingress.Instance {
		return r.instance(name, func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n", name)
		})
	}
	r.shop(upgrading("a"), upgrading("b"))
	b := r.browser(0, true)
	connect := func() string {
		req, _ := http.NewRequest("GET", "https://shop.test/", nil)
		req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
		return describe(b.Do(req))
	}
	first := connect()
	r.want(first[:3], "101")
	r.want(connect()+connect(), first+first)
}

func BenchmarkChoose(b *testing.B) {
	for name, route := range map[string]ingress.Route{
		"plain": {}, "update": {Service: "web"}, "sticky": {Service: "web", Sticky: true},
	} {
		for n, version := range []string{"v1", "v1", "v2"} {
			in := ingress.Instance{Ready: true, Version: version, Outgoing: version == "v1"}
			in.Unit = unit.Name(fmt.Sprint("web@", n, ".service"))
			route.Instances = append(route.Instances, in)
		}
		table := &ingress.Table{Hosts: []ingress.Host{{Name: "shop.test", Routes: []ingress.Route{route}}}}
		t := newRouting(table, &routing{}, new(Proxy).newInstance).hosts["shop.test"][0]
		x := &exchange{in: httptest.NewRequest("GET", "/", nil)}
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				x.choose(t)
			}
		})
	}
}

func TestScriptIsFoundAlthoughAnInstanceOfItsVersionLeaves(t *testing.T) {
	r := newRig(t)
	leaving := r.bundled("b", "v1")
	r.updating("v2", r.bundled("a", "v2"), leaving, r.bundled("c", "v1"))
	key := instanceKey{InstanceID: leaving.InstanceID, address: leaving.Address}
	r.p.routing.Load().instances[key].setReady(false) // as the next table does during a request
	for range 2 {
		r.want(r.browser(0, false).get("script", "/v1.js", "__Host-version-web=v2"), "v1")
	}
}

func TestOtherVersionsPersonalAnswerStaysOutOfCaches(t *testing.T) {
	r := newRig(t)
	old := r.instance("a", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "max-age=60")
		w.Header().Set("Set-Cookie", "session=ann")
		fmt.Fprint(w, "ann")
	})
	old.Version = "v1"
	r.updating("v2", old, r.bundled("b", "v2"))
	b := r.browser(0, true)
	r.want(b.get("empty", "/profile")+b.header.Get("Set-Cookie"), "ann")
	r.want(b.header.Get("Cache-Control"), "private, max-age=60")
}

func TestWithdrawnVersionGetsNoRequest(t *testing.T) {
	r := newRig(t)
	r.updating("v2", r.bundled("a", "v1"), withdrawn(r.bundled("b", "v2")))
	b := r.browser(0, false)
	r.want(b.get("document", "/", "__Host-version-web=v2"), "v1")
	r.want(b.get("script", "/v2.js", "__Host-version-web=v2"), "404 v1")
}

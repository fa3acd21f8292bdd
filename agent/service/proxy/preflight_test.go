package proxy

import (
	"net/http"
	"testing"

	"github.com/clusterd/clusterd/registry/ingress"
)

func TestPreflightOpensNothing(t *testing.T) {
	const app = "https://app.test"
	r := newRig(t)
	w := r.witness("web")
	r.options = map[string]ingress.Route{
		"shop.test/api":    {Passwords: ann, Preflight: app},
		"shop.test/office": {Passwords: ann, Preflight: app, Allow: office},
		"shop.test/admin":  {Passwords: ann},
	}
	r.route(routes{"shop.test/api": {w.Instance}, "shop.test/office": {w.Instance}, "shop.test/admin": {w.Instance}})
	for _, c := range []struct {
		method, path, origin, asked string
		want                        int
	}{
		{"OPTIONS", "/api", app, "PUT", 204},
		{"OPTIONS", "/api", app + ".other.test", "PUT", 401},
		{"OPTIONS", "/api", app, "", 401},
		{"PUT", "/api", app, "PUT", 401},
		{"OPTIONS", "/office", app, "PUT", 403},
		{"OPTIONS", "/admin", app, "PUT", 401},
		{"OPTIONS", "/admin", "", "PUT", 401},
	} {
		req, err := http.NewRequest(c.method, "https://shop.test"+c.path, nil)
		r.check(err)
		req.Header.Set("Origin", c.origin)
		req.Header.Set("Access-Control-Request-Method", c.asked)
		req.Header.Set("Access-Control-Request-Headers", "authorization")
		res, err := r.h2.Do(req)
		r.check(err)
		res.Body.Close()
		allowed := ""
		for _, name := range []string{"Origin", "Methods", "Headers", "Credentials"} {
			allowed += res.Header.Get("Access-Control-Allow-"+name) + " "
		}
		if res.StatusCode != c.want || (allowed == app+" PUT authorization true ") != (c.want == 204) {
			t.Errorf("%v: got %d, which allows %q", c, res.StatusCode, allowed)
		}
	}
	if n := len(w.received()); n > 0 {
		t.Errorf("%d requests reached the program", n)
	}
}

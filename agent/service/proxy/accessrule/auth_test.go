package accessrule

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func admit(in *http.Request, ask Ask) *Denial {
	g := New(ingress.Route{Auth: route.Auth{URL: "https://auth.test/"}}, nil)
	_, denied := g.Admit(Request{In: in, Host: "shop.test"}, nil, ask)
	return denied
}

func TestSilentServiceRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		denied := admit(httptest.NewRequest("GET", "/", nil), func(out *http.Request) (*http.Response, error) {
			<-out.Context().Done()
			return nil, out.Context().Err()
		})
		if denied.Reason != Unavailable || time.Since(begun) != authTimeMax {
			t.Errorf("got %v after %v", denied, time.Since(begun))
		}
	})
}

func TestRequestThatComesBackIsNotSentAgain(t *testing.T) {
	denied := admit(httptest.NewRequest("GET", "/", nil), func(out *http.Request) (*http.Response, error) {
		out.Header.Set("Via", out.Header.Get("Via")+", 1.1 cdn")
		return nil, admit(out, func(*http.Request) (*http.Response, error) { return nil, http.ErrAbortHandler })
	})
	if !strings.Contains(denied.Error(), "has auth= itself") {
		t.Errorf("got %v", denied)
	}
}

func TestAutheliaGetsTheURLOnce(t *testing.T) {
	long := "/?q=" + strings.Repeat("x", 3000)
	for path, want := range map[string]string{
		"/api/authz/forward-auth":          "X-Forwarded-Uri",
		"/sso/api/authz/forward-auth?a=b":  "X-Forwarded-Uri",
		"/api/verify?rd=https://auth.test": "X-Forwarded-Uri",
		"/api/authz/auth-request":          "X-Original-Url",
		"/check":                           "X-Forwarded-Uri X-Original-Url",
	} {
		in := httptest.NewRequest("GET", long, nil)
		in.Header = http.Header{"X-Forwarded-Uri": {"/public"}, "X-Original-Url": {"/public"}}
		var sent []string
		g := New(ingress.Route{Auth: route.Auth{URL: "https://auth.test" + path}}, nil)
		g.Admit(Request{In: in, Host: "shop.test"}, nil, func(out *http.Request) (*http.Response, error) {
			for _, name := range []string{"X-Forwarded-Uri", "X-Original-Url"} {
				if value := out.Header.Get(name); strings.HasSuffix(value, long) {
					sent = append(sent, name)
				} else if value != "" {
					t.Errorf("%s gets the visitor's own %s", path, name)
				}
			}
			return httptest.NewRecorder().Result(), nil
		})
		if strings.Join(sent, " ") != want {
			t.Errorf("%s gets the URL in %v, want %s", path, sent, want)
		}
	}
}

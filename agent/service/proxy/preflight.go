package proxy

import (
	"errors"
	"net/http"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// errPreflight ends the forwarding of a request that answerPreflight is to answer.
var errPreflight = errors.New("the proxy answers this preflight")

// isPreflight reports whether a browser asks if a page from one of the origins may send a request.
// It never adds credentials to that question.
func isPreflight(in *http.Request, origins route.Origins) bool {
	asks := in.Method == http.MethodOptions && in.Header.Get("Access-Control-Request-Method") != ""
	return asks && origins.Has(in.Header.Get("Origin"))
}

// answerPreflight allows the request, which then meets the access rules. The program is not asked: anybody
// can send a preflight, and many programs answer OPTIONS with the page itself.
func (x *exchange) answerPreflight() {
	h := x.Header()
	h.Set("Access-Control-Allow-Origin", x.in.Header.Get("Origin"))
	h.Set("Access-Control-Allow-Credentials", "true")
	h.Set("Access-Control-Allow-Methods", x.in.Header.Get("Access-Control-Request-Method"))
	h["Access-Control-Allow-Headers"] = x.in.Header["Access-Control-Request-Headers"]
	h.Set("Access-Control-Max-Age", "600")
	x.WriteHeader(http.StatusNoContent)
}

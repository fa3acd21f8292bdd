package proxy

import (
	"net/http"
	"strings"
)

// via follows RFC 9110, section 7.6.3.
func via(in *http.Request) string {
	own := "1.1 clusterd"
	if in.ProtoMajor == 2 {
		own = "2 clusterd"
	} else if in.ProtoMinor == 0 {
		own = "1.0 clusterd"
	}
	if earlier := in.Header["Via"]; earlier != nil {
		return strings.Join(earlier, ", ") + ", " + own
	}
	return own
}

// viaStopsCompression reports whether the proxy's Via would cost the request a compressed answer.
// By default, nginx compresses nothing for a request that has this header:
// https://nginx.org/en/docs/http/ngx_http_gzip_module.html#gzip_proxied
func (x *exchange) viaStopsCompression() bool {
	return x.target.isNginx.Load() && x.in.Header["Via"] == nil && x.in.Header["Accept-Encoding"] != nil
}

// noteServer takes the Server header of an answer.
func (c *counters) noteServer(server []string) {
	isNginx := len(server) > 0 && (strings.HasPrefix(server[0], "nginx") || strings.HasPrefix(server[0], "openresty"))
	if c.isNginx.Load() != isNginx { // a write for each request would be slow on many cores
		c.isNginx.Store(isNginx)
	}
}

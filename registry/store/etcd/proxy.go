package etcd

import (
	"errors"
	"net/http"
	"net/url"
	"os"
)

// IgnoreProxy makes this process call other members directly, whatever HTTPS_PROXY says. Child
// processes still inherit the proxy. Call it before any HTTP request, and before a child may start.
//
// etcd has no setting for this. It uses [http.ProxyFromEnvironment], which reads the variables once.
func IgnoreProxy() error {
	const exceptions = "NO_PROXY" // it wins over no_proxy
	was, wasSet := os.LookupEnv(exceptions)
	if err := os.Setenv(exceptions, "*"); err != nil {
		return err
	}
	_, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: "member"}})
	if wasSet {
		return errors.Join(err, os.Setenv(exceptions, was))
	}
	return errors.Join(err, os.Unsetenv(exceptions))
}

// Package routes reads what a service tells Traefik, caddy-docker-proxy and nginx-proxy.
//
// [Read] finds the wishes in its labels and variables, and [Withhold] decides which of a project's
// wishes are published. The rule is caution: a setting that is not known here may be the site's
// authentication, so it keeps the route from being published.
//
// The package is pure, and knows nothing of compose.
package routes

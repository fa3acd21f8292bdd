// Package routes reads what a service tells Traefik, caddy-docker-proxy and nginx-proxy.
//
// [Project.Read] finds the wishes in labels and variables, each with the options of its route, and
// [Settle] decides which of them are published. The rule is caution: a setting that is neither known
// here nor declared may be the site's authentication, so it keeps the route from being published.
// Where the ingress can't match requests as the proxy does, an access rule covers more, never less.
//
// The package does no I/O, and knows nothing of compose.
//
// Middlewares, chains and snippets may be defined on any service of the file. Password hashes become the
// secret PROJECT-users.NAME, and their labels are omitted from the unit. A usersfile is read only if the
// project's own Traefik mounts it from beside the compose file.
package routes

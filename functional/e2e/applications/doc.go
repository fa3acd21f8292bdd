// Package applications tests whole applications through their own clients: real programs, the
// demo's shop, and a site that ages for years.
package applications

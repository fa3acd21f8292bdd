// Package catalog lists the per-machine services. Only clusterd imports it, since it links
// the code of the services that clusterd hosts. Package service says how to add one.
package catalog

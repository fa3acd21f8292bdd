// Package declare has what an admin declares about the proxy that compose files were written for.
//
// Labels refer to middlewares, entry points and snippets that are defined in that proxy's own
// configuration. A [Declaration] says what one of them means. The cluster only stores it: clusterctl
// reads the [List] when it converts a compose file, and the units get ordinary route options.
package declare

// Package access declares the calls about people's access that package api lacks: the revocation of
// a single certificate, and the list of the sudo rules that clusterctl machine add has written.
package access

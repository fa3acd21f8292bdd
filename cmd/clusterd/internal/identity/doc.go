// Package identity says which cluster a machine belongs to, by which address the others know it,
// and with which certificates it proves that.
//
// [Init] and [Join] write the [Identity] and the credentials into the data directory. While
// clusterd runs, a [Store] holds them and [Certificates] renews them.
//
// Certificates are made by package registry/pki; the etcd member is package member's.
package identity

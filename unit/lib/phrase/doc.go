// Package phrase writes sizes and lists for people, the same way in clusterctl, on the web page and in
// notifications.
package phrase

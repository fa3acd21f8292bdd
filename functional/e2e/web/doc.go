// Package web tests the web page in a real browser.
package web

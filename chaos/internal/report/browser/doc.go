// Package browser tests the HTML report and the playground in Chromium. It is a separate module so that
// users of the root module do not depend on chromedp.
package browser

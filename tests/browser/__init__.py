"""Tests of the browser console in a real Chromium, driven as a user would drive it: by visible labels."""

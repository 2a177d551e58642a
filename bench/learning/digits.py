"""Prints the accuracy of an SVM on scikit-learn's digits, with a row for each C and a column for each gamma."""

import json

import numpy as np
from sklearn.datasets import load_digits
from sklearn.model_selection import train_test_split
from sklearn.svm import SVC

x, test_x, y, test_y = train_test_split(*load_digits(return_X_y=True), train_size=400, test_size=600, random_state=0)


def accuracy(c: float, gamma: float) -> float:
    return round(SVC(C=c, gamma=gamma).fit(x, y).score(test_x, test_y), 3)


print(json.dumps([[accuracy(c, gamma) for gamma in np.logspace(-7, -1, 13)] for c in np.logspace(-3, 3, 13)]))

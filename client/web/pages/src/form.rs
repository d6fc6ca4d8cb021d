//! The forms of a [`Document`](crate::Document).

/// A form with one button.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Form {
    /// The path that receives the values.
    pub action: String,
    /// Whether the form changes something. Otherwise it filters a page, and is drawn in one row.
    pub is_post: bool,
    /// The inputs.
    pub fields: Vec<Field>,
    /// The button's label.
    pub button: &'static str,
}

impl Form {
    /// Creates a form that is submitted with POST, for an action that changes state.
    pub fn post(
        action: impl Into<String>,
        fields: impl Into<Vec<Field>>,
        button: &'static str,
    ) -> Self {
        Self {
            action: action.into(),
            is_post: true,
            fields: fields.into(),
            button,
        }
    }

    pub(crate) fn has_file(&self) -> bool {
        self.fields.iter().any(|field| field.kind == "file")
    }
}

/// One input of a form.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Field {
    /// The name under which the value is sent.
    pub name: &'static str,
    /// The label.
    pub label: &'static str,
    /// An HTML input type, or `select`, `textarea` or `decimal`.
    pub kind: &'static str,
    /// The initial value.
    pub value: String,
    /// The values and labels of a `select`.
    pub options: Vec<(String, String)>,
    /// An explanation below the input.
    pub hint: &'static str,
    /// Whether the input may stay empty.
    pub is_optional: bool,
}

impl Field {
    /// An input that must be filled.
    pub fn new(kind: &'static str, name: &'static str, label: &'static str) -> Self {
        Self {
            name,
            label,
            kind,
            ..Self::default()
        }
    }

    /// A choice among values, each with its label.
    pub fn select<V: ToString, L: ToString>(
        name: &'static str,
        label: &'static str,
        options: impl IntoIterator<Item = (V, L)>,
    ) -> Self {
        let options = options
            .into_iter()
            .map(|(value, label)| (value.to_string(), label.to_string()))
            .collect();
        Self {
            options,
            ..Self::new("select", name, label)
        }
    }

    /// Sets the initial value.
    #[must_use]
    pub fn value(self, value: impl ToString) -> Self {
        Self {
            value: value.to_string(),
            ..self
        }
    }

    /// Sets the help text that is shown below the input.
    #[must_use]
    pub fn hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    /// Lets the input stay empty.
    #[must_use]
    pub fn optional(self) -> Self {
        Self {
            is_optional: true,
            ..self
        }
    }
}
